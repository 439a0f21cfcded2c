import type { Peer } from '@coterie/peer';
import { expect, test, vi } from 'vitest';
import { schemaOf } from '../src/wire/schema.js';
import { serve, type Message } from './gateway.js';
import { framed, RawClient } from './raw-client.js';

vi.setConfig({ testTimeout: 120_000 });

const range = { key: 'k/', range_end: 'k0' };
const refusal = { code: 3, details: expect.stringMatching(/coterie del.*splitDeletes.*--split-deletes/) as unknown };

/** Writes 10,100 keys in the range, and one after it. @returns the revision */
async function fill(peer: Peer): Promise<number> {
  for (let at = 0; at < 101; at++)
    await peer.txn({ success: Array.from({ length: 100 }, (_, i) => peer.op.put(`k/${at}/${i}`, 'v')) });
  return (await peer.put('k0', 'kept')).revision;
}

test('a large delete is refused with its remedies', async () => {
  const { client, peer } = await serve();
  const revision = await fill(peer);
  await expect(client.call('KV/DeleteRange', range)).rejects.toMatchObject(refusal);
  expect(await peer.range({ all: true }, { countOnly: true })).toMatchObject({ count: 10_101, revision });
});

test('splitDeletes splits a large delete, but not with prev_kv or in a transaction', async () => {
  const { client, peer } = await serve({ splitDeletes: true });
  const revision = await fill(peer);
  await expect(client.call('KV/DeleteRange', { ...range, prev_kv: true })).rejects.toMatchObject(refusal);
  await expect(client.call('KV/Txn', { success: [{ request_delete_range: range }] })).rejects.toMatchObject(refusal);
  expect(await client.call('KV/DeleteRange', range)).toMatchObject({
    deleted: 10_100,
    header: { revision: revision + 11 },
  });
  expect((await peer.range({ all: true })).entries).toMatchObject([{ key: 'k0' }]);
});

test('a delete whose previous values are too large names that limit', async () => {
  const { client, peer } = await serve();
  for (let at = 0; at < 18; at++) await peer.put(`k/${at}`, 'v'.repeat(1_000_000));
  await expect(client.call('KV/DeleteRange', { ...range, prev_kv: true })).rejects.toMatchObject({
    details: expect.stringMatching(/16777216.*omit prev_kv$/) as unknown,
  });
});

test('a watch gets a very large delete as one response, over gRPC and JSON', async () => {
  const { gateway, peer } = await serve();
  const values = ['a', 'b', 'c', 'd', 'e', 'f'].map((letter) => letter.repeat(900_000));
  for (const [at, value] of values.entries()) await peer.put(`k${at}`, value);
  const { revision } = await peer.txn({ success: values.map((_, at) => peer.op.delete(`k${at}`)) });
  const [key, range_end] = [btoa('k'), btoa('l')];
  const watch = { create_request: { key, range_end, prev_kv: true, start_revision: revision } };

  const reader = (await fetch(`${gateway.url}/v3/watch`, { method: 'POST', body: JSON.stringify(watch) })).body!;
  let json = '';
  for await (const chunk of reader as AsyncIterable<Uint8Array>)
    if ((json += Buffer.from(chunk).toString()).endsWith(']}}\n')) break;
  const { result } = JSON.parse(json.split('\n')[1]!) as Message;
  expect(result).toMatchObject({ header: { revision: String(revision) } });
  expect(result.events.map((event: Message) => atob(event['prev_kv'].value))).toEqual(values);

  const { request, response } = schemaOf('etcdserverpb.Watch/Watch');
  const { stream } = new RawClient(gateway.port).open('Watch/Watch');
  let bytes = Buffer.alloc(0);
  stream.on('data', (chunk: Buffer) => (bytes = Buffer.concat([bytes, chunk])));
  stream.write(framed(request.encode(request.fromObject(watch)).finish()));
  const second = () => bytes.subarray(5 + bytes.readUInt32BE(1));
  await expect.poll(() => second().length - second().readUInt32BE(1), { timeout: 20_000 }).toBe(5);
  const { events } = response.decode(second().subarray(5)) as Message;
  expect(events.map((event: Message) => String(event['prev_kv'].value))).toEqual(values);
});
