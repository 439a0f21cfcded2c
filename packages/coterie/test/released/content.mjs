// What the released data directories hold, and how it is read back. Both run on any build, over its public calls alone:
// the one that was released writes and tells what it reads, today's has to read the same.
import { createHash } from 'node:crypto';

/** @typedef {import('coterie').Kv} Kv */

const keys = 400;
/** Longer than anybody will run the tests: log time stands still while nothing is open. */
const longMs = 1_000_000_000_000;

/** @param {number} n @param {number} round */
const valueOf = (n, round) => `value ${n}.${round} `.repeat(1 + (n % 7));

/**
 * Everything that a state can have: versions, deletes, bytes, counters, transactions, leases of several kinds, and
 * history with a compacted beginning.
 *
 * @param {Kv} kv
 */
export async function fill(kv) {
  const all = Array.from({ length: keys }, (_, n) => n);
  await Promise.all(all.map((n) => kv.put(`k/${n}`, valueOf(n, 0))));
  for (let round = 1; round <= 3; round++) {
    await Promise.all(all.filter((n) => n % (round * 5) === 0).map((n) => kv.put(`k/${n}`, valueOf(n, round))));
  }
  await kv.delete('k/7');
  await kv.compact(250);
  await kv.delete({ prefix: 'k/39' });
  await kv.put('k/7', 'made anew');

  const bytes = kv.withEncoding({ key: 'bytes', value: 'bytes' });
  await bytes.put(
    Uint8Array.of(0, 0xff, 0xfe, 0),
    Uint8Array.from({ length: 256 }, (_, n) => n),
  );
  await bytes.put(Uint8Array.of(0xff), new Uint8Array());
  await kv.put('ключ 🗝', 'значение 💾');
  await kv.put('large', 'a line of a value that is larger than a page\n'.repeat(6000));
  await kv.withEncoding({ value: 'json' }).put('json', { list: [1, null, 'x'] });
  for (const n of [5, -7, 40]) await kv.add('counter', n);

  const lease = await kv.lease({ ttlMs: longMs, id: 77, keepAlive: false });
  await kv.put('leased/1', 'a', { lease });
  await kv.put('leased/2', 'b', { lease: 77 });
  await kv.put('leased/1', 'a2', { lease: 'keep' });
  await kv.put('own-time', 'c', { ttlMs: longMs });
  const ended = await kv.lease({ ttlMs: longMs, keepAlive: false });
  await kv.put('leased/gone', 'd', { lease: ended });
  await ended.revoke();

  const { cmp, op } = kv;
  await kv.txn({
    compare: [cmp.value('counter', '==', '38')],
    success: [op.put('txn/1', 'x'), op.put('txn/2', 'y'), op.delete('k/8'), op.put('k/9', 'in a transaction')],
    failure: [op.put('txn/wrong', '')],
  });
}

/** Writes of which a log that is replayed has to have every one. @param {Kv} kv @param {string} prefix */
export async function goOn(kv, prefix) {
  for (let n = 0; n < 20; n++) await kv.put(`${prefix}${n % 15}`, `${prefix} ${n}`);
  await kv.delete(`${prefix}3`);
}

/** @param {Uint8Array} bytes */
const shown = (bytes) => {
  const text = Buffer.from(bytes);
  return text.length > 200
    ? `${text.length} bytes, sha256 ${createHash('sha256').update(text).digest('hex')}`
    : text.toString('base64');
};

/**
 * @typedef {{ key: Uint8Array; value?: Uint8Array; createRevision?: number; modRevision?: number; version?: number;
 *   lease?: number | undefined }} AnyEntry
 */

/** @param {AnyEntry} entry */
export const entryShown = ({ key, value, createRevision, modRevision, version, lease }) => [
  shown(key),
  value === undefined ? null : shown(value),
  createRevision ?? null,
  modRevision ?? null,
  version ?? null,
  lease ?? null,
];

/**
 * A peer or a store. What the store's types do not tell, its figures have as well.
 *
 * @typedef {{ readonly revision: number; readonly content?: number }} StateHash
 *
 * @typedef {Kv & {
 *   diagnostics(): Promise<{ readonly compactRevision: number; readonly stateHash: StateHash }>;
 * }} OpenKv
 */

/** All that can be read of a state, as JSON. @param {OpenKv} kv */
export async function describe(kv) {
  const bytes = kv.withEncoding({ key: 'bytes', value: 'bytes' });
  const { revision, entries } = await bytes.range({ all: true });
  const { compactRevision, stateHash } = await kv.diagnostics();
  const leases = [];
  for (const { id, ttlMs } of await kv.leases()) {
    const held = await (await kv.attachLease(id)).keys();
    leases.push([id, ttlMs, held.map((key) => String(key)).sort()]);
  }
  const history = [];
  // Right after a restore there is no history yet.
  const changes =
    compactRevision < revision ? bytes.watch({ all: true }, { fromRevision: compactRevision + 1, prev: true }) : [];
  for await (const batch of changes) {
    for (const { type, entry, prev, reason } of /** @type {any[]} */ (batch.events)) {
      history.push([
        batch.revision,
        type,
        reason ?? null,
        entryShown(entry),
        prev === undefined ? null : entryShown(prev),
      ]);
    }
    if (batch.revision >= revision) break;
  }
  const old = await bytes.range({ all: true }, { revision: Math.min(compactRevision + 1, revision) });
  return {
    revision,
    compactRevision,
    content: stateHash.content,
    entries: entries.map((entry) => entryShown(entry)),
    entriesAfterCompaction: old.entries.map((entry) => entryShown(entry)),
    leases: leases.sort(([a], [b]) => Number(a) - Number(b)),
    history,
  };
}

/** Writes every `stride`th of enough TTL keys for several pages. @param {OpenKv} kv @param {number} stride */
export async function putTtlKeys(kv, stride) {
  const names = Array.from({ length: 2_100 / stride }, (_, n) => `session/${n * stride}/`.padEnd(100, 'x'));
  await Promise.all(names.map((key, n) => kv.put(key, `${stride}`, { ttlMs: 3_600_000 + n })));
}

/** Those keys, each with the TTL of its lease. @param {OpenKv} kv */
export async function describeTtlKeys(kv) {
  const ttls = new Map((await kv.leases()).map(({ id, ttlMs }) => [id, ttlMs]));
  const { entries } = await kv.range({ prefix: 'session/' });
  return entries.map(({ key, value, modRevision, lease = 0 }) => [key, value, modRevision, lease, ttls.get(lease)]);
}
