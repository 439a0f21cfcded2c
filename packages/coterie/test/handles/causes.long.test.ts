import net from 'node:net';
import { freePort } from '@coterie/examples/free-ports';
import { afterAll, describe, test } from 'vitest';
import { connect } from '../../src/index.js';
import { collectWarnings, kinds, secret, Site, type Handle } from './handles.js';

interface Mistake {
  /** Starts the second member, and opens the handle. */
  make(site: Site, open: (changes?: { cluster: object }) => Promise<Handle>): Promise<Handle>;
  /** What each error and the warning must say. */
  readonly cause: RegExp;
  readonly warning: string;
}

const second =
  (changes: (site: Site) => Record<string, unknown> | Promise<Record<string, unknown>>): Mistake['make'] =>
  async (site, open) => {
    await site.other(1, await changes(site));
    return open();
  };

const mistakes: Record<string, Mistake> = {
  'a member that has not started': { make: (_, open) => open(), cause: /start 'm\d+b'/, warning: 'NO_QUORUM' },
  'a wrong address': {
    make: second(async () => ({ listen: { port: await freePort() } })),
    cause: /'m\d+b'.*correct its address/,
    warning: 'NO_QUORUM',
  },
  'a wrong secret': {
    make: second(() => ({ cluster: { secret: `${secret}-mistyped` } })),
    cause: /same cluster\.secret/,
    warning: 'REFUSED|NO_QUORUM',
  },
  'another cluster id': {
    make: second(() => ({ cluster: { id: 'other' } })),
    cause: /same cluster\.id/,
    warning: 'NO_QUORUM',
  },
  'another list of peers': {
    make: second(async ({ peers }) => ({ cluster: { peers: { ...peers, z: `ws://127.0.0.1:${await freePort()}` } } })),
    cause: /cluster\.peers differs/,
    warning: 'NO_QUORUM',
  },
  'a lost quorum': {
    async make(site, open) {
      const [other, kv] = await Promise.all([site.other(1), open()]);
      await kv.put('k', 'v', { timeoutMs: 30_000 });
      // An idle client that loses its connection in a stall does not reconnect, and has nothing to warn of.
      await kv.lease({ ttlMs: 120_000, timeoutMs: 30_000 });
      await other.close();
      return kv;
    },
    cause: /start 'm\d+b'/,
    warning: 'NO_QUORUM',
  },
  'a member that was removed': {
    async make(site, open) {
      // The other member has no room for the handle. One that had moved there would rightly name only that outage.
      const other = await site.other(1, { listen: { ...site.options(1).listen, limits: { maxClients: 1 } } });
      const urls = [site.peers[site.names[1]!]!];
      // The client that takes the room can reach nobody else, or it would follow the leader.
      const streams = { dial: async () => net.connect(Number(new URL(urls[0]!).port), '127.0.0.1') };
      site.keep(await connect({ urls, streams, cluster: { id: 'handles', secret, insecure: true }, logger: false }));
      const kv = await open();
      await kv.put('k', 'v', { timeoutMs: 30_000 });
      // An idle client looks for no other member.
      await kv.lease({ ttlMs: 60_000 });
      await other.members.remove(site.names[0]!);
      await (site.server ?? kv.peer ?? kv).closed;
      await other.close();
      return kv;
    },
    cause: /removed/,
    warning: 'STOPPED|NO_QUORUM',
  },
};

/** Only the engine knows the cause. A call that a starved thread or host does not answer in time rightly says that. */
async function answerTo(call: () => Promise<unknown>, attempts = 5): Promise<string> {
  const text = await call().then(String, String);
  const isUnanswered = /thread is not responding|shared peer has not answered/.test(text);
  return isUnanswered && attempts > 1 ? answerTo(call, attempts - 1) : text;
}

let warnings: ReturnType<typeof collectWarnings> | undefined;
afterAll(() => warnings?.[Symbol.dispose]());

test.for(['thread', 'shared host', 'shared worker'] as const)(
  'the timeout error of a %s names its cause, even if the event loop is blocked during the call',
  async (kind, { expect }) => {
    await using site = await Site.of(2);
    const kv = await site.open(kind, { logger: false });
    const ready = () => kv.ready({ timeoutMs: 500 });
    await expect.poll(() => answerTo(ready), { timeout: 30_000 }).toMatch(/start 'm\d+b'/);
    const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    for (const call of [ready, () => kv.leases({ timeoutMs: 500 })]) {
      const blockedAtDeadline = () => {
        setTimeout(block, 400, 700);
        return call();
      };
      const blockedAtStart = () => {
        const answer = call();
        block(100);
        return answer;
      };
      for (const blocked of [blockedAtDeadline, blockedAtStart])
        expect(await answerTo(blocked)).toMatch(/start 'm\d+b'/);
    }
  },
);

// Each test waits 10 s for its warning, so all handles of a mistake run at once.
describe.each(Object.entries(mistakes))('%s', (_, mistake) => {
  test.concurrent.for(kinds.filter((kind) => kind !== 'store'))(
    'is named by the warning and by each error of a %s',
    async (kind, { expect }) => {
      const all = (warnings ??= collectWarnings());
      await using site = await Site.of(2);
      const kv = await mistake.make(site, (changes) => site.open(kind, { ...changes, requestTimeoutMs: 5_000 }));
      const marks = [...site.names, ...Object.values(site.peers)];
      const own = () => all.filter((line) => marks.some((mark) => line.includes(mark)));
      const warning = new RegExp(`^COTERIE_(${mistake.warning}) .*${mistake.cause.source}`);
      await expect.poll(own, { timeout: 30_000 }).toContainEqual(expect.stringMatching(warning));
      const opts = { timeoutMs: 1_000 };
      const calls = {
        ...{
          get: () => kv.get('k', opts),
          range: () => kv.range({ all: true }, opts),
          put: () => kv.put('k', 'v', opts),
        },
        ...{ lease: () => kv.lease({ ttlMs: 5_000, ...opts }), leases: () => kv.leases(opts) },
        ...{ remove: () => kv.members.remove(site.names[1]!, opts) },
        ...(kind !== 'client' && { ready: () => kv.ready(opts), quotas: () => kv.quotas.list(opts) }),
      };
      const outcomes = Object.entries(calls).map(async ([name, call]) => `${name}: ${await answerTo(call)}`);
      expect((await Promise.all(outcomes)).filter((text) => !mistake.cause.test(text))).toEqual([]);
      expect(own()).toEqual([...new Set(own())]);
      expect(all.join()).not.toContain(secret);
    },
  );
});
