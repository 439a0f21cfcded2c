import { describe, expect, it } from 'vitest';
import { op } from '@coterie/kv';
import { EtcdClient, etcdStatus, serve, type Message } from './gateway.js';

const create = (request: Message): Message => ({ create_request: request });
const progress = { progress_request: {} };
const refusal = (cancel_reason: unknown): Message => ({ watch_id: -1, created: true, canceled: true, cancel_reason });

describe('Watch', () => {
  it('delivers revisions larger than the budget to every watch, once and before later progress', async () => {
    const { client, peer } = await serve({ limits: { memoryBytes: 1 << 20 } });
    for (const key of ['a', 'b', 'c']) await peer.put(key, 'x'.repeat(900_000));
    const stream = client.stream();
    for (const key of ['a', 'b', 'c']) await stream.ask(create({ key, prev_kv: true }));
    await client.call('KV/DeleteRange', { key: 'a', range_end: 'd' });
    await peer.put('c', 'again');
    stream.call.write(progress);
    const revisions: number[][] = [[], [], []];
    for (let response = await stream.next(); response['watch_id'] !== -1; response = await stream.next())
      for (const { kv } of response['events']) revisions[response['watch_id'] ?? 0]!.push(kv.mod_revision);
    expect(revisions).toEqual([[5], [5], [5, 6]]);
  });

  it('delivers history and later changes with previous values, until it is canceled', async () => {
    const { client, peer } = await serve();
    await peer.put('a', '1');
    const stream = client.stream();
    const request = { key: 'a', start_revision: 2, prev_kv: true, watch_id: 7 };
    expect(await stream.ask(create(request))).toMatchObject({ created: true, watch_id: 7, header: { revision: 2 } });
    expect((await stream.next())['events']).toMatchObject([{ kv: { key: 'a', value: '1' } }]);
    await stream.ask(create({ key: 'a', filters: ['NOPUT', 'NODELETE'] }));
    await peer.delete('a');
    expect(await stream.next()).toMatchObject({
      ...{ watch_id: 7, header: { revision: 3 } },
      events: [{ type: 1, kv: { key: 'a', mod_revision: 3 }, prev_kv: { value: '1' } }],
    });
    expect(await stream.ask({ cancel_request: { watch_id: 7 } })).toMatchObject({ watch_id: 7, canceled: true });
    await peer.put('a', '2');
    expect(await stream.ask(progress)).toMatchObject({ watch_id: -1, header: { revision: 4 } });
  });

  it('reports progress after every event up to its revision, and before any later one', async () => {
    const { client, peer } = await serve({}, { limits: { watchBytes: 2_000 } });
    const write = (i: number) => peer.put(`k${i % 7}`, 'x'.repeat(100));
    await Promise.all(Array.from({ length: 200 }, (_, i) => write(i)));
    const stream = client.stream();
    for (const start_revision of [2, 150]) stream.call.write(create({ key: 'k', range_end: 'l', start_revision }));
    stream.call.write(progress);
    const writing = (async () => {
      for (let i = 0; i < 200; i++) await write(i);
    })();
    const delivered = [0, 0];
    for (let reported = 0; reported < 401;) {
      const { watch_id = 0, events = [], header } = await stream.next();
      for (const { kv } of events) delivered[watch_id] = kv.mod_revision;
      if (watch_id !== -1) continue;
      reported = header.revision;
      expect(delivered).toEqual([reported, reported]);
      stream.call.write(progress);
    }
    await writing;
  });

  it('sends periodic progress to a quiet watch, but not to one that starts in the future', async () => {
    const { client, peer } = await serve({ limits: { progressIntervalMs: 10 } });
    await peer.put('other', '');
    const stream = client.stream();
    await stream.ask(create({ key: 'a', progress_notify: true, start_revision: 99 }));
    await stream.ask(create({ key: 'a' }));
    await stream.ask(create({ key: 'a', progress_notify: true }));
    const expected = { watch_id: 2, header: expect.objectContaining({ revision: 2 }) };
    expect([await stream.next(), await stream.next()]).toEqual([expected, expected]);
  });

  it('cancels a compacted watch with the compact revision, and keeps the stream', async () => {
    const { client, peer } = await serve();
    await peer.put('a', '1');
    await peer.compact((await peer.put('a', '2')).revision);
    const stream = client.stream();
    expect(await stream.ask(create({ key: 'a', start_revision: 2 }))).toMatchObject({ created: true });
    expect(await stream.next()).toMatchObject({ canceled: true, compact_revision: 3 });
    await stream.ask(create({ key: 'a', start_revision: 3 }));
    expect(await stream.next()).toMatchObject({ watch_id: 1, events: [{ kv: { value: '2' } }] });
  });

  it('refuses a watch with one response that is both created and canceled', async () => {
    const { client, gateway } = await serve({ limits: { watches: 2 } });
    const [stream, second] = [client.stream(), client.stream()];
    await stream.ask(create({ key: 'a', watch_id: 1 }));
    const refused = (request: Message) => stream.ask(create(request));
    expect(await refused({ key: 'b', range_end: 'a' })).toMatchObject(refusal('mvcc: watcher range is empty'));
    expect(await refused({ key: 'a', watch_id: 1 })).toMatchObject(refusal(expect.stringContaining('duplicate')));
    await second.ask(create({ key: 'a' }));
    expect(await refused({ key: 'a' })).toMatchObject(refusal(expect.stringContaining('limit watches')));
    // The limit belongs to the connection, and a stream that ends releases its share.
    expect(await new EtcdClient(gateway.port).stream().ask(create({ key: 'a' }))).not.toHaveProperty('canceled');
    second.call.cancel();
    await expect.poll(() => refused({ key: 'a' }), { interval: 5, timeout: 20_000 }).not.toHaveProperty('canceled');
  });

  it('splits a large revision only for a client that asked for fragments', async () => {
    const { client, peer } = await serve();
    for (const key of 'abc') await peer.put(key, 'x'.repeat(600_000));
    await peer.txn({ success: ['a', 'b', 'c'].map((key) => op.put(key, '')) });
    const stream = client.stream();
    const request = { key: 'a', range_end: 'z', start_revision: 5, prev_kv: true };
    await stream.ask(create(request));
    expect((await stream.next())['events']).toHaveLength(3);
    await stream.ask(create({ ...request, fragment: true }));
    const parts = [await stream.next(), await stream.next(), await stream.next()];
    expect(parts.map((part) => part['fragment'])).toEqual([true, true, undefined]);
  });

  it('ends streams with Unavailable when the peer closes, so that clients resume elsewhere', async () => {
    const { client, peer } = await serve();
    const stream = client.stream();
    await stream.ask(create({ key: 'a' }));
    const ended = expect(stream.next()).rejects.toMatchObject(etcdStatus(14, 'server stopped'));
    await peer.close();
    await ended;
  });
});
