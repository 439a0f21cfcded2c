import { op } from '@coterie/kv';
import { describe, expect, it } from 'vitest';
import { etcdStatus, serve, type Message } from './gateway.js';

const all = { key: '\0', range_end: '\0' };
const keysOf = (response: Message): string => (response['kvs'] ?? []).map(({ key }: Message) => key).join('');
const put = (key: string, more: Message = {}): Message => ({ request_put: { key, value: 'new', ...more } });

describe('KV', () => {
  it('gives each of many concurrent writes its own revision, with the term and the ids', async () => {
    const { client, peer } = await serve();
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
    const responses = await Promise.all(keys.map((key) => client.call('KV/Put', { key })));
    const stored = await Promise.all(keys.map(async (key) => (await peer.get(key))?.modRevision));
    expect(responses.map(({ header }) => header.revision)).toEqual(stored);
    expect(responses[0]!['header']).toMatchObject({ member_id: 1, raft_term: peer.status().term });
    expect(responses[0]!['header'].cluster_id).toBeGreaterThan(0);
  });

  it('sorts, filters and limits a range, and counts all its keys', async () => {
    const { client, peer } = await serve();
    for (const [key, value] of ['c1', 'a3', 'd2', 'b4', 'c0']) await peer.put(key!, value!);
    const range = (more: Message) => client.call('KV/Range', { ...all, ...more });
    expect(await range({ limit: 2 })).toMatchObject({ count: 4, more: true, kvs: [{ key: 'a' }, { key: 'b' }] });
    expect(keysOf(await range({ sort_order: 'DESCEND', limit: 3 }))).toBe('dcb');
    expect(keysOf(await range({ sort_target: 'CREATE' }))).toBe('cadb');
    expect(keysOf(await range({ sort_target: 'VERSION', sort_order: 'DESCEND' }))).toBe('cabd');
    expect(keysOf(await range({ sort_target: 'VALUE', keys_only: true }))).toBe('cdab');
    expect(keysOf(await range({ min_mod_revision: 4, max_create_revision: 4 }))).toBe('cd');
    expect(keysOf(await range({ key: 'z', range_end: 'a' }))).toBe('');
    expect(await range({ count_only: true, limit: 1 })).toEqual({ header: expect.anything(), count: 4 });
    expect(await range({ revision: 3 })).toMatchObject({ header: { revision: 6 }, count: 2 });
  });

  it('counts the remaining keys of a paginated range at its revision, also beyond one engine page', async () => {
    const { client, peer } = await serve({ limits: { sortEntries: 10_000 } });
    const name = (i: number): string => String(i).padStart(5, '0');
    for (let from = 0; from < 10_100; from += 100)
      await peer.txn({ success: Array.from({ length: 100 }, (_, i) => op.put(name(from + i), '')) });
    const first = await client.call('KV/Range', { ...all, limit: 2 });
    await peer.delete(name(9_000));
    const page = (key: string) =>
      client.call('KV/Range', { ...all, key, limit: 2, revision: first['header'].revision });
    const counts = [first, await page(name(2)), await page(name(10_000))].map((each) => each['count']);
    expect(counts).toEqual([10_100, 10_098, 100]);
    const newest = await client.call('KV/Range', { ...all, sort_target: 'MOD', sort_order: 'DESCEND', limit: 1 });
    expect(newest).toMatchObject({ count: 10_099, more: true, kvs: [{ key: '10000' }] });
    await expect(client.call('KV/Range', { ...all, sort_target: 'MOD' })).rejects.toThrow(/limit sortEntries/);
  });

  it('runs the operations of a transaction in order on one view, nested ones included', async () => {
    const { client, peer } = await serve();
    await peer.put('a', 'old');
    const read = { request_range: { ...all, sort_target: 'MOD', sort_order: 'DESCEND', limit: 1 } };
    // Nested compares see the state before the transaction.
    const nested = { compare: [{ key: 'b', target: 'VERSION', version: 0 }], success: [put('c'), read] };
    expect(await client.call('KV/Txn', { success: [read, put('b'), read, { request_txn: nested }] })).toMatchObject({
      header: { revision: 3 },
      succeeded: true,
      responses: [
        { response_range: { header: { revision: 2 }, count: 1 } },
        { response_put: { header: { revision: 3 } } },
        { response_range: { header: { revision: 3 }, count: 2, more: true, kvs: [{ key: 'b' }] } },
        { response_txn: { succeeded: true, responses: [{}, { response_range: { count: 3 } }] } },
      ],
    });
  });

  it('validates read revisions and ignore_value only in the transaction branch that runs', async () => {
    const { client, peer } = await serve();
    await peer.put('a', 'first');
    await peer.put('a', 'second');
    const txn = (version: number) =>
      client.call('KV/Txn', {
        compare: [{ key: 'a', target: 'VERSION', version }],
        success: [put('b'), { request_range: { key: 'a', revision: 99 } }],
        failure: [{ request_range: { key: 'a', revision: 2 } }, put('a', { value: '', ignore_value: true })],
      });
    await expect(txn(2)).rejects.toMatchObject(etcdStatus(11, 'mvcc: required revision is a future revision'));
    expect(await peer.get('b')).toBeUndefined();
    expect((await txn(-1))['responses']).toMatchObject([{ response_range: { kvs: [{ value: 'first' }] } }, {}]);
    expect(await peer.get('a')).toMatchObject({ value: 'second', version: 3 });
  });

  it('never restores an old value when ignore_value races with other writes', async () => {
    const { client, peer } = await serve();
    await peer.add('n', 1);
    const touching = Array.from({ length: 10 }, () => client.call('KV/Put', { key: 'n', ignore_value: true }));
    for (let i = 0; i < 100; i++) await peer.add('n', 1);
    await Promise.all(touching);
    expect(await peer.get('n')).toMatchObject({ value: '101', version: 111 });
  });

  it('answers a read-only transaction without a log entry', async () => {
    const { client, peer } = await serve();
    await peer.put('a', '1');
    const before = (await peer.diagnostics()).stateHash.index;
    const compare = [{ ...all, target: 'VALUE', result: 'GREATER', value: '0' }];
    const response = await client.call('KV/Txn', { compare, success: [{ request_range: { key: 'a' } }] });
    expect(response).toMatchObject({ succeeded: true, responses: [{ response_range: { kvs: [{ value: '1' }] } }] });
    expect((await peer.diagnostics()).stateHash.index).toBe(before);
  });

  it("refuses bad requests with etcd's codes and texts", async () => {
    const { client, peer } = await serve();
    await peer.compact((await peer.put('a', '1')).revision);
    const refusals: [string, Message, number, string][] = [
      ['KV/Range', {}, 3, 'key is not provided'],
      ['KV/Range', { key: 'a', sort_order: 7 }, 3, 'invalid sort option'],
      ['KV/Range', { key: 'a', revision: 1 }, 11, 'mvcc: required revision has been compacted'],
      ['KV/Put', { key: 'b', ignore_lease: true }, 3, 'key not found'],
      ['KV/Put', { key: 'b', lease: 5, ignore_value: true }, 5, 'requested lease not found'],
      ['KV/Txn', { success: [{ request_put: { key: 'b', lease: 5, ignore_value: true } }] }, 3, 'key not found'],
      ['KV/Put', { key: 'a', value: 'x', ignore_value: true }, 3, 'value is provided'],
      ['KV/Put', { key: 'a', lease: 1, ignore_lease: true }, 3, 'lease is provided'],
      ['KV/Put', { key: 'a', lease: '9000000000000000001' }, 5, 'requested lease not found'],
      ['KV/Put', { key: 'a', value: 'x'.repeat(1_100_000) }, 3, 'request is too large'],
      ['KV/Txn', { failure: [put('a'), put('a')] }, 3, 'duplicate key given in txn request'],
      ['KV/Txn', { success: Array<Message>(129).fill(put('a')) }, 3, 'too many operations in txn request'],
      ['KV/Compact', { revision: 0 }, 11, 'mvcc: required revision has been compacted'],
    ];
    for (const [method, request, code, text] of refusals)
      await expect(client.call(method, request), text).rejects.toMatchObject(etcdStatus(code, text));
    expect((await client.call('KV/Range', { key: 'a' }))['header'].revision).toBe(2);
  });
});

describe('Lease', () => {
  it('grants, renews, inspects and revokes a lease by its id', async () => {
    const { client, peer } = await serve();
    const { ID, TTL } = await client.call('Lease/LeaseGrant', { TTL: 100 });
    await client.call('KV/Put', { key: 'a', lease: ID });
    const keepAlive = client.stream('Lease/LeaseKeepAlive');
    for (const id of [ID, 7, ID]) keepAlive.call.write({ ID: id });
    const renewed = [await keepAlive.next(), await keepAlive.next(), await keepAlive.next()];
    expect(renewed.map((each) => [each['ID'], each['TTL']])).toEqual([
      [ID, TTL],
      [7, undefined],
      [ID, 100],
    ]);
    const lease = await client.call('Lease/LeaseTimeToLive', { ID, keys: true });
    expect(lease).toMatchObject({ grantedTTL: 100, keys: ['a'] });
    expect(lease['TTL']).toBeLessThan(100);
    expect((await client.call('Lease/LeaseLeases'))['leases']).toEqual([{ ID }]);
    await client.call('Lease/LeaseRevoke', { ID });
    expect(await peer.get('a')).toBeUndefined();
    expect(await client.call('Lease/LeaseTimeToLive', { ID })).toMatchObject({ TTL: -1 });
  });

  it('accepts a chosen id only within the safe integers', async () => {
    const { client } = await serve();
    const grant = (ID: unknown, TTL = 1) => client.call('Lease/LeaseGrant', { ID, TTL });
    expect(await grant(5)).toMatchObject({ ID: 5, TTL: 2 });
    await grant(6, 100);
    await expect(grant(6)).rejects.toMatchObject(etcdStatus(9, 'lease already exists'));
    await expect(grant(0, 1e10)).rejects.toMatchObject(etcdStatus(11, 'too large lease TTL'));
    for (const id of ['-1', '9007199254740993']) await expect(grant(id)).rejects.toThrow(`not ${id};`);
  });
});
