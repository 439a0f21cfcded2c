import { expect, onTestFinished, test, vi } from 'vitest';
import { clear, openPeer, type Kv, type Peer, type Range, type RangeOptions } from '../src/index.js';

vi.setConfig({ testTimeout: 240_000 });

const name = (n: number): string => String(n).padStart(6, '0');
const keysOf = async (kv: Kv): Promise<string[]> => (await kv.range({ all: true })).entries.map(({ key }) => key);

async function solo(): Promise<Peer> {
  const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'test', solo: true } });
  onTestFinished(() => peer.close());
  await peer.ready();
  return peer;
}

async function fill(kv: Kv, prefix: string, count: number): Promise<void> {
  for (let at = 0; at < count; at += 125) {
    const length = Math.min(125, count - at);
    await kv.txn({ success: Array.from({ length }, (_, i) => kv.op.put(prefix + name(at + i), 'v')) });
  }
}

/** A `Kv` that runs a function before each listing. */
function beforeListing(kv: Kv, act: (range: Range) => unknown): Kv {
  const range = async (what: Range, opts: RangeOptions & { keysOnly: true }) => {
    await act(what);
    return kv.range(what, opts);
  };
  return { range, delete: kv.delete.bind(kv) } as unknown as Kv;
}

test('10,000 keys take one revision', async () => {
  const peer = await solo();
  await fill(peer, 'k/', 10_000);
  const { revision } = await peer.put('l', 'kept');
  const onProgress = vi.fn();
  expect(await clear(peer, { prefix: 'k/' }, { onProgress })).toEqual({ deleted: 10_000, revision: revision + 1 });
  expect(await clear(peer, { prefix: 'k/' })).toEqual({ deleted: 0, revision: revision + 1 });
  expect(onProgress).not.toHaveBeenCalled();
});

test('batched deletes respect the range and the namespace, list each key once, and need no free quota', async () => {
  const peer = await solo();
  await fill(peer, 'n/', 10_003);
  const { revision } = await peer.put('o', 'kept');
  await peer.quotas.set({ bytes: 1_024 });
  await expect(peer.put('p', 'v')).rejects.toMatchObject({ code: 'ERR_NO_SPACE' });
  const [listed, onProgress] = [vi.fn(), vi.fn()];
  const kv = beforeListing(peer.namespace('n/'), listed);
  const done = await clear(kv, { gte: name(1), lt: name(10_002) }, { onProgress });
  expect(done).toEqual({ deleted: 10_001, revision: revision + 11 });
  expect(listed).toHaveBeenCalledTimes(11);
  expect(listed).toHaveBeenLastCalledWith({ gt: name(10_000), lt: name(10_002) });
  expect(onProgress.mock.calls.slice(-2)).toEqual([[10_000], [10_001]]);
  expect(await keysOf(peer)).toEqual(['n/000000', 'n/010002', 'o']);
});

test('a few keys with more than 64 MiB of values are deleted', async () => {
  const peer = await solo();
  for (let n = 0; n < 140; n++) await peer.put(name(n), 'v'.repeat(1_000_000));
  await expect(peer.delete({ all: true })).rejects.toMatchObject({ code: 'ERR_TOO_LARGE' });
  expect(await clear(peer, { all: true })).toMatchObject({ deleted: 140 });
  expect(await keysOf(peer)).toEqual([]);
});

test.each(['a/000500/', 'b/'])('it ends although a faster writer adds keys at %s', async (place) => {
  const peer = await solo();
  await fill(peer, 'a/', 10_001);
  let pages = 0;
  const kv = beforeListing(peer, async () => {
    // The first page sees 11,126 keys. Twice that and a page fill 24 pages, and a last one finds nothing.
    expect(++pages).toBeLessThanOrEqual(25);
    await fill(peer, `${place}${name(pages)}/`, 1_125);
  });
  await clear(kv, { all: true });
  const { entries } = await peer.range({ all: true }, { keysOnly: true, limit: 10_000 });
  expect(entries.filter(({ key }) => !key.startsWith(place))).toEqual([]);
  expect(await peer.get('a/010000')).toBeUndefined();
});

test('an abort keeps the remaining keys, and a second call deletes them despite compactions', async () => {
  const peer = await solo();
  await fill(peer, 'k/', 11_500);
  const stop = new AbortController();
  const aborted = clear(peer, { prefix: 'k/' }, { signal: stop.signal, onProgress: () => stop.abort() });
  await expect(aborted).rejects.toMatchObject({ code: 'ERR_ABORTED', outcome: 'unknown' });
  const kv = beforeListing(peer, async () => peer.compact((await peer.put('other', 'v')).revision));
  expect(await clear(kv, { prefix: 'k/' })).toMatchObject({ deleted: 10_500 });
});

test('a compaction after a burst of new keys does not end the call', async () => {
  const peer = await solo();
  await fill(peer, 'k/', 10_500);
  let listings = 0;
  const kv = beforeListing(peer, async () => {
    if (++listings === 2) await fill(peer, `k/${name(999)}/`, 3_000);
    await peer.compact((await peer.put('other', 'v')).revision);
  });
  expect(await clear(kv, { prefix: 'k/' })).toMatchObject({ deleted: 13_500 });
});

test("batched deletes stay within the range, even if the view's key encoding does not round-trip", async () => {
  const peer = await solo();
  await fill(peer, '0', 10_100);
  await peer.withEncoding({ key: 'bytes' }).put(Buffer.from('0005000\xff', 'latin1'), 'v');
  await Promise.all([peer.put('15', 'kept'), peer.put('42', 'kept')]);
  const text = {
    encode: (key: number) => Buffer.from(String(key)),
    decode: (bytes: Uint8Array) => Number(Buffer.from(bytes)),
  };
  expect(await clear(peer.withEncoding({ key: text }), { prefix: 0 })).toMatchObject({ deleted: 10_101 });
  expect(await keysOf(peer)).toEqual(['15', '42']);
});

test('bad input deletes nothing', async () => {
  const peer = await solo();
  await peer.put('k', 'v');
  const all = { all: true };
  const calls = [
    [null, all],
    [{}, all],
    [peer, 'k'],
    [peer, {}],
    [peer, { prefix: '' }],
    ...[null, { prev: true }, { onProgress: 1 }, { timeoutMs: -1 }].map((opts) => [peer, all, opts]),
  ];
  for (const args of calls)
    await expect(clear(...(args as [never, never]))).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
  expect(await keysOf(peer)).toEqual(['k']);
});
