import { once } from 'node:events';
import { createQueue, type Queue } from 'coterie';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { openCluster, run, type Ended } from './command.js';

vi.setConfig({ testTimeout: 120_000 });

let cluster: Awaited<ReturnType<typeof openCluster>>;
beforeAll(async () => void (cluster = await openCluster()));
beforeEach(() => cluster.peer.delete({ all: true }));
afterAll(() => cluster.close());

const patiently = { timeout: 30_000 };

async function coterie(...args: string[]): Promise<Ended> {
  const ended = await run(cluster.env, ['queue', ...args]);
  return { ...ended, out: Buffer.from(ended.out, 'latin1').toString() };
}

const linesOf = ({ out }: Ended): string[] => out.split('\n').slice(0, -1);
const valuesOf = (ended: Ended): unknown[] => linesOf(ended).map((line) => JSON.parse(line) as unknown);

async function fail(queue: Queue<unknown>, ids: readonly string[], data: unknown = 1, error = 'no'): Promise<void> {
  const { failed } = await queue.counts();
  await queue.addBulk(ids.map((id) => ({ id, data })));
  const worker = queue.process(() => Promise.reject(new Error(error)), { concurrency: 32 });
  await expect.poll(async () => (await queue.counts()).failed, patiently).toBe(failed + ids.length);
  await worker.close();
}

test('list and counts show each queue, in a namespace too, and skip foreign keys', async () => {
  const { peer } = cluster;
  for (const name of ['a', 'a-b', 'a/b', 'a0']) await createQueue(peer, { name }).addBulk([{ data: 1 }, { data: 2 }]);
  await createQueue(peer, { name: 'é' }).pause();
  await createQueue(peer.namespace('app/'), { name: 'inner' }).add(1, { delayMs: 600_000 });
  for (const key of ['/x', 'a', '%/x', '\xff/x'])
    await peer.withEncoding({ key: 'bytes' }).put(Buffer.from(`~recipes/queue/${key}`, 'latin1'), '');
  expect(linesOf(await coterie('list'))).toEqual([
    ...['a/b', 'a-b', 'a', 'a0'].map((name) => `${name}\t2 waiting\t0 delayed\t0 active\t0 failed`),
    'é\t0 waiting\t0 delayed\t0 active\t0 failed\tpaused',
  ]);
  const inner = [{ name: 'inner', waiting: 0, delayed: 1, active: 0, failed: 0, paused: false }];
  expect(valuesOf(await coterie('list', '--prefix', 'app/', '--json'))).toEqual(inner);
  expect(valuesOf(await coterie('counts', 'inner', '--prefix', 'app/', '--json'))).toEqual(inner);
});

test('an unknown queue is reported, and only pause --yes creates it', async () => {
  expect(await coterie('counts', 'typo')).toMatchObject({ code: 0, err: expect.stringContaining('is empty') });
  const commands = [['retry', '--all'], ['remove', 'id'], ['pause'], ['resume']] as const;
  for (const [command, ...rest] of commands) {
    const err = expect.stringContaining("'typo' does not exist or is empty");
    expect(await coterie(command, 'typo', ...rest)).toEqual({ code: 1, out: '', err });
  }
  for (const args of [
    ['retry', 'q'],
    ['retry', 'q', 'id', '--all'],
    ['counts', ''],
  ])
    expect((await coterie(...args)).code).toBe(2);
  expect((await cluster.peer.range({ all: true })).entries).toEqual([]);
  const queue = createQueue(cluster.peer, { name: 'q' });
  expect([(await coterie('pause', 'q', '--yes')).out, await queue.isPaused()]).toEqual(['paused\tq\n', true]);
  expect([(await coterie('resume', 'q')).out, await queue.isPaused()]).toEqual(['resumed\tq\n', false]);
});

test('no control character reaches the terminal, and JSON is exact', async () => {
  const text = 'a\u001b[2J\u009b\n\t\u202e/%';
  await fail(createQueue(cluster.peer, { name: text }), [text], { text, more: 'x'.repeat(500) }, text);
  const json = await coterie('failed', text, '--json');
  expect(valuesOf(json)).toMatchObject([{ id: text, attempts: 1, error: `Error: ${text}`, data: { text } }]);
  const plain = await coterie('failed', text);
  expect(linesOf(plain).map((line) => line.split('\t').length)).toEqual([5]);
  expect(plain.out).toMatch(/x…\n$/);
  const retried = await coterie('retry', text, `${text}?`, text);
  expect([retried.code, linesOf(retried).length]).toEqual([1, 1]);
  for (const { out, err } of [json, plain, retried, await coterie('list')])
    expect(out + err).not.toMatch(/[^\P{Cc}\t\n]|\u202e/u);
});

test('failed pages, and retry --all retries each id once although the jobs fail again', async () => {
  const queue = createQueue(cluster.peer, { name: 'q' });
  const ids = Array.from({ length: 120 }, (_, i) => `job${100 + i}`);
  await fail(queue, ids);
  const listed = async (...args: string[]) =>
    linesOf(await coterie('failed', 'q', ...args)).map((line) => line.split('\t')[0]);
  expect(await listed()).toEqual(ids);
  expect(await listed('--limit', '51')).toEqual(ids.slice(0, 51));
  expect(await coterie('remove', 'q', ids.pop()!)).toEqual({ code: 0, out: 'removed\tjob219\n', err: '' });
  await fail(queue, [ids[0]!]);
  const worker = queue.process(() => Promise.reject(new Error('again')), { concurrency: 32 });
  onTestFinished(() => worker.close());
  const retried = await coterie('retry', 'q', '--all', '--json');
  expect([retried.code, valuesOf(retried)]).toEqual([1, ids.map((id) => ({ id, retried: true }))]);
  expect(retried.err).toContain('an unfinished job has this id');
});

test('del --keep-recipes keeps delayed and running jobs', async () => {
  const queue = createQueue(cluster.peer.namespace('app/'), { name: 'q' });
  await queue.addBulk([{ data: 1 }, { data: 2, delayMs: 600_000 }]);
  const worker = queue.process(({ signal }) => once(signal, 'abort'), { closeTimeoutMs: 0 });
  onTestFinished(() => worker.close());
  await expect.poll(async () => (await queue.counts()).active, patiently).toBe(1);
  await cluster.peer.put('app/other', 'v');
  expect((await run(cluster.env, ['del', '--all', '--keep-recipes'])).out).toBe('deleted 1\n');
  expect(await queue.counts()).toEqual({ waiting: 0, delayed: 1, active: 1, failed: 0 });
});
