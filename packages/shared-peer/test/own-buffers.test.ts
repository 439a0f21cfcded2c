import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { openSharedPeer } from 'coterie';
import { hostOptions } from './hosts.js';

function bytesIn(data: unknown): Uint8Array[] {
  if (data instanceof Uint8Array) return [data];
  if (typeof data !== 'object' || data === null) return [];
  return (data instanceof Map ? [...data] : Object.values(data)).flatMap(bytesIn);
}

/** The whole buffer behind each view, which the caller can reach too. */
function overwrite(data: unknown): void {
  for (const { buffer } of bytesIn(data)) new Uint8Array(buffer).fill(0xff);
}

async function first<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item;
  return undefined;
}

it.each([8, 5_000])('a caller in the host may overwrite every argument and result of %i bytes', async (size) => {
  await using shared = await openSharedPeer((await hostOptions(1))[0]!);
  const kv = shared.withEncoding({ key: 'bytes', value: 'bytes' });
  const [key, value] = [() => Uint8Array.of(1, 1), () => new Uint8Array(size).fill(1)];
  let revision = 0;
  const calls: Record<string, (k: Uint8Array, v: Uint8Array) => Promise<unknown>> = {
    put: (k, v) => kv.put(k, v, { prev: true }),
    refusedPut: (k, v) => kv.put(k, v, { ifRevision: 0 }),
    get: (k) => kv.get(k),
    getMany: (k) => kv.getMany([k, k]),
    range: (k) => kv.range({ prefix: k }),
    iterate: (k) => first(kv.iterate({ prefix: k })),
    history: (k) => first(kv.history(k)),
    watch: (k) => first(kv.watch(k, { fromRevision: revision, prev: true })),
    initialWatch: (k) => first(kv.watch(k, { initial: true })),
    namespace: (k) => kv.namespace(k.subarray(1)).get(k.subarray(1)),
    txn: (k, v) => kv.txn({ compare: [kv.cmp.value(k, '==', v)], success: [kv.op.put(k, v), kv.op.get(k)] }),
    update: async (k) => [await kv.update(k, (old) => old!), await kv.get(key())],
    delete: (k, v) => Promise.all([kv.delete(k, { prev: true }), kv.put(k, v)]),
    add: (k, v) => Promise.all([kv.delete(k), kv.add(k, 1), kv.put(k, v), kv.put(k, v, { prev: true })]),
    expire: async (k) => (await kv.expire(k, { ttlMs: 60_000 })) && kv.get(key()),
    ttl: async (k) => (await kv.ttl(k)) && kv.get(key()),
    backup: async () => {
      const chunks: Buffer[] = [];
      await shared.backup(new Writable({ write: (chunk: Buffer, _, done) => done(void chunks.push(chunk)) }));
      for (const chunk of chunks) chunk.fill(0xff);
      return kv.get(key());
    },
  };
  for (const [name, call] of Object.entries(calls)) {
    ({ revision } = await kv.put(key(), value(), { ttlMs: 60_000 }));
    // The second round would see what the first has overwritten.
    for (let round = 0; round < 2; round++) {
      const given = [key(), value()] as const;
      const pending = call(...given);
      overwrite(given);
      const result = await pending;
      expect(new Set(bytesIn(result).flatMap((bytes) => [...bytes])), name).toEqual(new Set([1]));
      overwrite(result);
      const { entries } = await kv.range({ all: true });
      expect(Buffer.concat(bytesIn(entries)).equals(Buffer.concat([key(), value()])), name).toBe(true);
    }
  }
});
