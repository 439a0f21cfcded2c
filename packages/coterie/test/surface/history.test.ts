import { freePort } from '@coterie/examples/free-ports';
import { openStore } from '@coterie/mvcc';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connect, openPeer, type Client, type Kv, type Peer } from '../../src/index.js';

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

/** Writes more versions than fit in a page. @returns their revisions */
async function manyVersions(kv: Kv, key: string): Promise<number[]> {
  const done = await Promise.all(Array.from({ length: 300 }, (_, at) => kv.put(key, `${at}`)));
  return done.map(({ revision }) => revision);
}

async function serve(port: number): Promise<Peer> {
  const peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'x', peers: { a: urlOf(port) } },
  });
  await peer.ready();
  return peer;
}
const urlOf = (port: number): string => `ws://127.0.0.1:${port}`;
const clientAt = (port: number): Promise<Client> => connect({ urls: [urlOf(port)], cluster: { id: 'x' } });

const opened: { close(): Promise<void> }[] = [];
afterAll(async () => {
  for (const each of opened.reverse()) await each.close();
});

const handles: Record<string, () => Promise<Kv & { close(): Promise<void> }>> = {
  store: () => openStore({ dir: ':memory:' }),
  peer: () => openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } }),
  'threaded peer': () => openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true }, thread: true }),
  client: async () => {
    const port = await freePort();
    opened.push(await serve(port));
    return clientAt(port);
  },
};

describe.each(Object.entries(handles))('history of a %s', (_name, open) => {
  let kv: Kv;
  beforeAll(async () => {
    const handle = await open();
    opened.push(handle);
    kv = handle;
  });

  test('has the events of a watch in reverse, in the namespace and encoding of its view', async () => {
    const view = kv.namespace('n/').withEncoding<number>({ value: 'json' });
    const { revision } = await view.put('k', 1);
    await Promise.all([view.put('k', 2), kv.put('k', 'other'), view.delete('k')]);
    const lease = await kv.lease({ ttlMs: 60_000 });
    await view.put('k', 3, { lease });
    await lease.revoke();
    const events: unknown[] = [];
    for await (const batch of view.watch('k', { fromRevision: revision }))
      if (events.unshift(...batch.events) === 5) break;
    expect(await all(view.history('k'))).toEqual(events);
    expect(await all(view.history('k', { limit: 2, consistency: 'serializable' }))).toEqual(events.slice(0, 2));
    expect(await all(view.history('k', { revision }))).toEqual(events.slice(-1));
    expect(await all(view.history('none'))).toEqual([]);
  });

  test('continues across pages, whatever is written or compacted in between', async () => {
    const revisions = await manyVersions(kv, 'hot');
    const [partly, wholly] = [kv.history('hot'), kv.history('hot')];
    await Promise.all([partly.next(), wholly.next()]);
    const { revision } = await kv.put('hot', 'later');
    await kv.compact(revisions[10]!);
    expect((await all(partly)).map(({ entry }) => entry.modRevision)).toEqual(revisions.slice(10, -1).reverse());
    await kv.compact(revision);
    expect(await all(wholly)).toHaveLength(255);
    expect(await all(kv.history('hot'))).toMatchObject([{ entry: { value: 'later' } }]);
    await expect(all(kv.history('hot', { revision: revision - 1 }))).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
  });

  test('rejects invalid arguments, a timeout and an abort', async () => {
    await Promise.all([kv.put('a', '1'), kv.put('a', '2')]);
    const aborter = new AbortController();
    const aborted = kv.history('a', { signal: aborter.signal });
    await aborted.next();
    aborter.abort();
    for (const [events, code] of [
      [aborted, 'ERR_ABORTED'],
      [kv.history(''), 'ERR_INVALID_ARGUMENT'],
      [kv.history('a', { limit: 0 }), 'ERR_INVALID_ARGUMENT'],
      [kv.history('a', { revision: 1e9 }), 'ERR_FUTURE_REVISION'],
      [kv.history('a', { minRevision: 1e9, timeoutMs: 5 }), 'ERR_TIMEOUT'],
    ] as const)
      await expect(events.next()).rejects.toMatchObject({ code });
  });
});

test("a client's history never continues in a cluster that was bootstrapped again", async () => {
  const port = await freePort();
  await using first = await serve(port);
  await using client = await clientAt(port);
  await manyVersions(first, 'k');
  const events = client.history('k');
  await events.next();
  await first.close();
  await using second = await serve(port);
  await manyVersions(second, 'k');
  await expect(all(events)).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
});
