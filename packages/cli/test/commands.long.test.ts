import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { openCluster, run, type Ended } from './command.js';

// Each test starts a dozen processes, one after the other.
vi.setConfig({ testTimeout: 300_000 });

let cluster: Awaited<ReturnType<typeof openCluster>>;
beforeAll(async () => void (cluster = await openCluster()));
afterAll(() => cluster.close());

const coterie = (args: readonly string[], input?: string | Uint8Array): Promise<Ended> => run(cluster.env, args, input);
const printed = async (args: readonly string[], input?: string): Promise<unknown[]> => {
  const { out, err } = await coterie([...args, '--json'], input);
  expect(err).toBe('');
  return out
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as unknown);
};

test('put and get, with nothing added to the value', async () => {
  expect(await coterie(['put', 'k', 'v'])).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^revision \d+\n$/),
    err: '',
  });
  expect(await coterie(['get', 'k'])).toEqual({ code: 0, out: 'v', err: '' });
  const revision = (await cluster.peer.get('k'))!.modRevision;
  expect(await printed(['put', 'k', 'w'])).toEqual([{ ok: true, revision: expect.any(Number) }]);
  expect(await printed(['get', 'k'])).toMatchObject([{ key: 'k', value: 'w', version: 2 }]);
  expect((await coterie(['get', 'k', '--revision', `${revision}`])).out).toBe('v');
  expect(await coterie(['get', 'none'])).toEqual({ code: 1, out: '', err: "key 'none' not found\n" });
  expect(await coterie(['get', 'none', '--json'])).toEqual({ code: 1, out: 'null\n', err: '' });
  await coterie(['put', 'dash', '--', '-5']);
  expect((await cluster.peer.get('dash'))?.value).toBe('-5');
});

test('history lists puts and deletions, newest first', async () => {
  const { revision } = await cluster.peer.put('past', 'one');
  const deleted = (await cluster.peer.delete('past')).revision;
  const out = `${deleted}\tdeleted\tpast\n${revision}\tput\tpast\tone\n`;
  expect(await coterie(['history', 'past'])).toEqual({ code: 0, out, err: '' });
  await cluster.peer.put('past', 'two');
  await cluster.peer.withEncoding({ value: 'bytes' }).put('past', Uint8Array.of(255));
  expect(await printed(['history', 'past', '--limit', '2'])).toMatchObject([
    { type: 'put', entry: { key: 'past', valueBase64: '/w==', version: 2 } },
    { type: 'put', entry: { key: 'past', value: 'two', version: 1 } },
  ]);
  expect(await coterie(['history', 'none'])).toEqual({ code: 1, out: '', err: "key 'none' has no history\n" });
});

test('put and get round-trip binary values', async () => {
  const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
  expect((await coterie(['put', 'bytes', '-'], bytes)).code).toBe(0);
  expect(Buffer.from((await coterie(['get', 'bytes'])).out, 'latin1')).toEqual(Buffer.from(bytes));
  const [entry] = await printed(['get', 'bytes']);
  expect(entry).toMatchObject({ key: 'bytes', valueBase64: Buffer.from(bytes).toString('base64') });
  expect(entry).not.toHaveProperty('value');
});

test('--if-revision, --ttl and --lease', async () => {
  expect((await coterie(['put', 'once', '1', '--if-revision', '0', '--ttl', '1h'])).code).toBe(0);
  expect((await cluster.peer.get('once'))?.lease).toEqual(expect.any(Number));
  const again = await coterie(['put', 'once', '2', '--if-revision=0']);
  expect(again).toMatchObject({ code: 1, out: '', err: expect.stringContaining('nothing was changed') });
  const refused = await coterie(['del', 'once', '--if-revision', '1', '--json']);
  expect(refused.code).toBe(1);
  expect(JSON.parse(refused.out)).toMatchObject({ ok: false, current: { key: 'once', value: '1' } });
  expect((await cluster.peer.get('once'))?.value).toBe('1');
});

test('range paginates in both directions, and del deletes a key or a prefix', async () => {
  const keys = Array.from({ length: 1_100 }, (_, i) => `r/${String(i).padStart(4, '0')}`);
  for (let at = 0; at < keys.length; at += 100)
    await cluster.peer.txn({ success: keys.slice(at, at + 100).map((key) => cluster.peer.op.put(key, 'x')) });
  const all = await coterie(['range', '--prefix', 'r/']);
  expect(all.out).toBe(keys.map((key) => `${key}\tx\n`).join(''));
  const back = await coterie(['range', '--prefix', 'r/', '--reverse', '--keys', '--limit', '1050']);
  expect(back.out).toBe([...keys.reverse().slice(0, 1_050), ''].join('\n'));
  expect((await coterie(['range', '--all', '--keys'])).out).toContain('r/1099\n');
  expect(await printed(['range', '--prefix', 'r/', '--limit', '1'])).toMatchObject([{ key: 'r/0000', value: 'x' }]);
  expect((await coterie(['del', 'r/0000'])).out).toBe('deleted 1\n');
  expect((await coterie(['del', 'r/0000'])).out).toBe('deleted 0\n');
  expect(await printed(['del', '--prefix', 'r/'])).toMatchObject([{ ok: true, deleted: 1_099 }]);
});

test('txn runs a JSON transaction, and rejects an invalid one', async () => {
  const document = JSON.stringify({
    compare: [{ key: 'seat', version: 0 }],
    success: [
      { op: 'put', key: 'seat', value: 'ann' },
      { op: 'add', key: 'taken', by: 2 },
      { op: 'txn', compare: [{ prefix: 'none/', sign: '>', modRevision: 7 }], failure: [{ op: 'get', key: 'none' }] },
    ],
    failure: [
      { op: 'get', keyBase64: Buffer.from('seat').toString('base64') },
      { op: 'range', prefix: 'sea', countOnly: true },
      { op: 'delete', key: 'seat' },
    ],
  });
  const done = await coterie(['txn'], document);
  expect(done).toMatchObject({ code: 0, err: '' });
  expect(done.out).toMatch(/^success, revision \d+\ndone\n2\n(success|failure), revision \d+\n/);
  const [failed] = await printed(['txn', '-'], document);
  expect(failed).toMatchObject({ succeeded: false, results: [{ value: 'ann' }, { count: 1 }, { deleted: 1 }] });
  const slip = await coterie(['txn'], '{ "success": [{ "op": "put", "key": "a", "vaule": "b" }] }');
  expect(slip).toMatchObject({
    code: 2,
    err: expect.stringMatching(/^ERR_INVALID_ARGUMENT: success\[0\]\.vaule .*\n$/),
  });
  expect((await coterie(['txn'], '{')).code).toBe(2);
});

test('leases: grant, list, keys, keep-alive, revoke', async () => {
  const id = (await coterie(['lease', 'grant', '1h'])).out.trim();
  expect(await coterie(['put', 'tied', 'v', '--lease', id])).toMatchObject({ code: 0 });
  expect((await coterie(['lease', 'keys', id])).out).toBe('tied\n');
  expect(await printed(['lease', 'keys', id])).toEqual([{ key: 'tied' }]);
  expect((await coterie(['lease', 'list'])).out).toContain(`${id}\t3600000ms\t`);
  expect(await printed(['lease', 'list'])).toContainEqual(
    expect.objectContaining({ id: Number(id), ttlMs: 3_600_000 }),
  );
  expect(await printed(['lease', 'keep-alive', id, '--once'])).toEqual([{ id: Number(id), ttlMs: 3_600_000 }]);
  expect((await coterie(['lease', 'revoke', id])).out).toBe(`revoked ${id}\n`);
  expect(await cluster.peer.get('tied')).toBeUndefined();
  const gone = await coterie(['lease', 'revoke', id]);
  expect(gone).toMatchObject({ code: 1, err: expect.stringMatching(/^ERR_LEASE_NOT_FOUND: .*lease list.*\n$/) });
});

test('members and status', async () => {
  const { out } = await coterie(['members']);
  expect(out.split('\n').map((line) => line.split('\t')[0])).toEqual(['a', 'b', 'c', '']);
  expect(out).toMatch(/\tleader\thealthy\tws:/);
  expect(await printed(['members'])).toHaveLength(3);
  expect((await coterie(['status'])).out).toMatch(/^member +[abc] \((leader|follower), ready\)\nleader +[abc]\n/);
  expect(await printed(['status'])).toMatchObject([{ state: 'ready', members: [{}, {}, {}] }]);
});
