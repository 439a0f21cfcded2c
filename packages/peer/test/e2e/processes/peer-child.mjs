// Runs one peer, controlled over the IPC channel. Like an application, it uses the built package: `@coterie/peer`, or
// the one that its argument names. A call's error is sent as its answer. Any other error ends the process with an exit
// code, which fails the test.
import { CoterieError } from '@coterie/errors';
import { fileURLToPath } from 'node:url';

const [from = '@coterie/peer'] = process.argv.slice(2);
/** @type {typeof import('@coterie/peer')} */
const { openPeer } = await import(from);

/** @type {import('@coterie/peer').Peer | undefined} */
let open;
let leaving = false;
let rebuilds = 0;
/** What `subscribe` has received: values, and whether each gap has ended. @type {(string | boolean)[]} */
const heard = [];

function peer() {
  if (open === undefined) throw new Error('no peer is open in this process');
  return open;
}

/** @param {import('@coterie/peer').Peer} opened */
async function countRebuilds(opened) {
  let before = false;
  for await (const { state } of opened.statusChanges()) {
    if (state === 'rebuilding' && !before) rebuilds++;
    before = state === 'rebuilding';
  }
}

/**
 * What a test may ask. Everything that goes over the channel is JSON.
 *
 * @type {Record<string, (...args: any[]) => Promise<unknown>>}
 */
const calls = {
  open: async (/** @type {import('@coterie/peer').PeerOptions} */ options) => {
    open = await openPeer(options);
    void countRebuilds(open);
    return null;
  },
  /** Which build this is. */
  build: async () => fileURLToPath(import.meta.resolve(from)),
  /** How many rebuilds of this peer were observed. */
  rebuilds: async () => rebuilds,
  ready: async (/** @type {import('@coterie/kv').CallOptions} */ opts) => (await peer().ready(opts), null),
  status: async () => peer().status(),
  members: async () => peer().members.list(),
  diagnostics: async () => peer().diagnostics(),
  put: async (key, value, opts) => peer().put(key, value, opts),
  get: async (key, opts) => (await peer().get(key, opts)) ?? null,
  /** All keys below a prefix ('' for all) in pages, as [key, value, modRevision]. */
  entries: async (prefix, opts) => {
    const found = [];
    /** @type {string | undefined} */
    let gt;
    for (;;) {
      const range = prefix !== '' ? { prefix, gt } : gt === undefined ? { all: true } : { gt };
      /** @type {import('@coterie/kv').RangeResult<import('@coterie/kv').Entry>} */
      const page = await peer().range(/** @type {any} */ (range), { limit: 2000, ...opts });
      for (const { key, value, modRevision } of page.entries) found.push([key, value, modRevision]);
      if (!page.more) return found;
      gt = page.entries.at(-1)?.key;
    }
  },
  /** Puts `prefix` + 0 … count - 1 with limited concurrency. Returns the revisions in the order of the keys. */
  putMany: async (prefix, count, inFlight) => {
    const revisions = new Array(count).fill(0);
    let next = 0;
    const worker = async () => {
      for (let i = next++; i < count; i = next++) revisions[i] = (await peer().put(prefix + i, `value ${i}`)).revision;
    };
    await Promise.all(Array.from({ length: inFlight }, worker));
    return revisions;
  },
  /** What a watch shows from the first revision to `last`, as [revision, key, value]. */
  history: async (last) => {
    const found = [];
    const watch = peer().watch({ all: true }, { fromRevision: 1 });
    for await (const { revision, events } of watch) {
      for (const { entry } of events) found.push([revision, entry.key, 'value' in entry ? entry.value : null]);
      if (revision >= last) break;
    }
    return found;
  },
  publish: async (channel, value) => (await peer().publish(channel, value), null),
  subscribe: async (channel) => {
    await peer().subscribe(channel, ({ value }) => heard.push(value), { onGap: ({ resumed }) => heard.push(resumed) });
    return null;
  },
  heard: async () => heard,
  transferLeadership: async (opts) => (await peer().transferLeadership(opts), null),
  closed: async () => peer().closed,
  /** As `closed`, with the code of the error: an error does not cross the channel. */
  ending: async () => {
    const { reason, error } = await peer().closed;
    return { reason, code: error instanceof CoterieError ? error.code : String(error) };
  },
  /** Closes the peer and the IPC channel. After that, only a leaked handle can keep the process alive. */
  close: async () => {
    const begun = performance.now();
    await peer().close();
    leaving = true;
    return performance.now() - begun;
  },
};

/** @param {unknown} error */
function plain(error) {
  if (!(error instanceof CoterieError)) return { message: String(error) };
  const { code, message, retryable, outcome } = error;
  return { code, message, retryable, outcome };
}

process.on('message', (/** @type {{ id: number, call: string, args: unknown[] }} */ { id, call, args }) => {
  const answer = (/** @type {object} */ body) => {
    if (!process.connected) return;
    process.send?.({ id, ...body }, undefined, undefined, () => {
      // Only now: what is still queued when the channel closes is lost.
      if (leaving && call === 'close') process.disconnect();
    });
  };
  Promise.resolve()
    .then(() => calls[call]?.(...args))
    .then(
      (result) => answer({ result }),
      (error) => answer({ error: plain(error) }),
    );
});
// The test's process has ended, for whatever reason.
process.on('disconnect', () => {
  if (!leaving) process.exit();
});
