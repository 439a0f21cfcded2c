import { createLocks } from 'coterie';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { openCluster, run, type Ended } from './command.js';

vi.setConfig({ testTimeout: 120_000 });

let cluster: Awaited<ReturnType<typeof openCluster>>;
beforeAll(async () => void (cluster = await openCluster()));
beforeEach(() => cluster.peer.delete({ all: true }));
afterAll(() => cluster.close());

const coterie = (...args: string[]): Promise<Ended> => run(cluster.env, args);
const storedKeys = async (): Promise<string[]> =>
  (await cluster.peer.range({ all: true })).entries.map(({ key }) => key);

async function store(keys: readonly string[]): Promise<void> {
  const { peer } = cluster;
  for (let at = 0; at < keys.length; at += 100)
    await peer.txn({ success: keys.slice(at, at + 100).map((key) => peer.op.put(key, 'v')) });
}

const recipeKeys = ['app/~config/a', 'app/~recipes/counter/c', '~config-readers/a', '~config/a', '~recipes/counter/c'];
const otherKeys = ['a', 'app/a', 'app/~z', 'file~config.bak', '~', '~d', '~recipes', '~recipes0', 'ü'];

test.each([
  [['--all'], 14, '5 recipe keys'],
  [['--prefix', 'app/'], 4, '2 recipe keys'],
  [['~config/a'], 1, '1 recipe key '],
])('del %j deletes recipe keys, with a warning', async (args, deleted, warning) => {
  await store([...recipeKeys, ...otherKeys]);
  const { code, out, err } = await coterie('del', ...args);
  expect([code, out]).toEqual([0, `deleted ${deleted}\n`]);
  expect(err).toMatch(new RegExp(`^warning: deleted ${warning}.*--keep-recipes.*\\n$`));
});

test('--keep-recipes deletes all other keys, and a lock stays held', async () => {
  await store([...recipeKeys, ...otherKeys]);
  const lock = await createLocks(cluster.peer.namespace('tenant/')).mutex('m').acquire();
  const kept = (await storedKeys()).filter((key) => !otherKeys.includes(key));
  expect(await coterie('del', '--prefix', 'app/', '--keep-recipes')).toEqual({ code: 0, out: 'deleted 2\n', err: '' });
  expect(await coterie('del', '--all', '--keep-recipes')).toEqual({ code: 0, out: 'deleted 7\n', err: '' });
  const none = await coterie('del', '--prefix', '~recipes/c', '--keep-recipes', '--json');
  expect(JSON.parse(none.out)).toEqual({ ok: true, revision: expect.any(Number), deleted: 0 });
  expect((await coterie('del', '~config/a', '--keep-recipes')).code).toBe(2);
  expect(await storedKeys()).toEqual(kept);
  expect(lock.held).toBe(true);
  await lock.release();
});

test('--keep-recipes handles many namespaces and areas longer than a page', async () => {
  const kept = Array.from({ length: 1_500 }, (_, i) => (i < 250 ? `user${i}/~recipes/ids/a` : `big/~recipes/ids/${i}`));
  await store([...kept, 'big/~z', ...Array.from({ length: 250 }, (_, i) => `user${i}/name`)]);
  expect((await coterie('del', '--prefix', 'big/~recipes/ids/', '--keep-recipes')).out).toBe('deleted 0\n');
  expect((await coterie('del', '--all', '--keep-recipes')).out).toBe('deleted 251\n');
  expect(await storedKeys()).toEqual(kept.sort());
});

test('txn warns only if the delete of recipe keys ran', async () => {
  await store(recipeKeys);
  const remove = [{ op: 'delete', prefix: '~recipes/' }];
  const txn = (inner: object) => run(cluster.env, ['txn'], JSON.stringify({ success: [{ op: 'txn', ...inner }] }));
  expect(await txn({ failure: remove })).toMatchObject({ code: 0, err: '' });
  expect(await txn({ success: remove })).toMatchObject({
    code: 0,
    err: expect.stringContaining('deleted 1 recipe key'),
  });
});

test('del deletes more keys than fit in one revision, and reports that it is not atomic', async () => {
  const many = Array.from({ length: 10_001 }, (_, i) => `many/${i}`);
  await store([...many, ...recipeKeys]);
  const keeping = await coterie('del', '--all', '--keep-recipes');
  expect(keeping).toEqual({ code: 0, out: 'deleted 10001\n', err: expect.stringMatching(/^note: .*not atomic\n$/) });
  expect(await storedKeys()).toEqual(recipeKeys);
  await store(many);
  const { code, out, err } = await coterie('del', '--all');
  expect([code, out]).toEqual([0, 'deleted 10006\n']);
  expect(err).toMatch(/^note: .*not atomic\nwarning: deleted 5 recipe keys/);
  expect(await storedKeys()).toEqual([]);
});
