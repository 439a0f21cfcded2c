import { once } from 'node:events';
import { createQueue, type Queue } from 'coterie';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { openCluster, readerSecret, run, type Ended } from './command.js';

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
  for (const args of [['counts'], ['waiting'], ['delayed'], ['active'], ['drain', '--yes']])
    expect(await coterie(...args, 'typo')).toMatchObject({ code: 0, err: expect.stringContaining('is empty') });
  const commands = [
    ['retry', '--all'],
    ['remove', 'id'],
    ['pause'],
    ['resume'],
    ['show', 'id'],
    ['cancel', 'id'],
    ['drain'],
  ] as const;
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

/** Starts the next job, which then runs until the test ends. */
async function startOne(queue: Queue<unknown>): Promise<void> {
  const worker = queue.process(({ signal }) => once(signal, 'abort'), { closeTimeoutMs: 0 });
  onTestFinished(() => worker.close());
  await expect.poll(async () => (await queue.counts()).active, patiently).toBe(1);
}

test('waiting, delayed and active list each job once, and show prints a job in any state', async () => {
  const queue = createQueue(cluster.peer.namespace('app/'), { name: 'q' });
  const inApp = (command: string, ...args: string[]) => coterie(command, 'q', '--prefix', 'app/', ...args);
  await fail(queue, ['broken']);
  await queue.add({ to: 'ann' }, { id: 'running' });
  await startOne(queue);
  const ids = (await queue.addBulk(Array.from({ length: 120 }, (_, data) => ({ data })))).map(({ id }) => id);
  await queue.add('text', { id: 'later', priority: 7, delayMs: 600_000 });
  const lines = ids.map((id, at) => `${id}\t0\t0\t${at}`);
  expect(linesOf(await inApp('waiting'))).toEqual(lines);
  expect(linesOf(await inApp('waiting', '--limit', '51'))).toEqual(lines.slice(0, 51));
  expect(valuesOf(await inApp('delayed', '--json'))).toEqual([{ id: 'later', data: 'text', priority: 7, attempts: 0 }]);
  expect(await inApp('active')).toEqual({ code: 0, out: 'running\t0\t0\t{"to":"ann"}\n', err: '' });
  expect((await inApp('show', 'broken')).out).toBe(
    'id\tbroken\nstate\tfailed\nattempt\t1\ndata\t1\nerror\t"Error: no"\n',
  );
  for (const job of [
    { id: ids[119]!, state: 'waiting', data: 119, attempt: 0 },
    { id: 'later', state: 'delayed', data: 'text', attempt: 0 },
    { id: 'running', state: 'active', data: { to: 'ann' }, attempt: 1 },
  ])
    expect(valuesOf(await inApp('show', job.id, '--json'))).toEqual([job]);
  expect(await inApp('show', 'none')).toEqual({ code: 1, out: '', err: "the queue 'q' has no job 'none'\n" });
  expect(await inApp('cancel', 'running', 'later', 'broken', ids[0]!, 'later')).toMatchObject({
    code: 1,
    out: `canceled\tlater\ncanceled\t${ids[0]!}\n`,
    err: expect.stringMatching(/no waiting or delayed job 'running'\n.*'broken'\n$/),
  });
  expect(await queue.counts()).toEqual({ waiting: 119, delayed: 0, active: 1, failed: 1 });
});

test.each([
  ['an option', '--x'],
  ['spaces', ' a b '],
  ['escape sequences', '\u001b]0;title\u0007\u009b2J\u007f'],
  ['line breaks', 'a\r\n\tb\u2028\u0085'],
  ['marks of direction', '\u202e\u2066\u200e\u200f\u061c/%2F'],
])('a job whose id and data have %s is listed, shown and canceled as text', async (_, text) => {
  const data = { [text]: text, more: '😀'.repeat(50_000) };
  const queue = createQueue(cluster.peer, { name: text });
  await queue.add(data, { id: text });
  const listed = await coterie('waiting', '--', text);
  const shown = await coterie('show', '--', text, text);
  expect([listed, shown].map((each) => linesOf(each).map((line) => line.split('\t').length))).toEqual([
    [4],
    [2, 2, 2, 2],
  ]);
  expect([listed.out.length < 400, shown.out.length < 10_200]).toEqual([true, true]);
  const exact = [await coterie('waiting', '--json', '--', text), await coterie('show', '--json', '--', text, text)];
  expect(exact.flatMap(valuesOf)).toMatchObject([
    { id: text, data },
    { id: text, data },
  ]);
  const preview = await coterie('drain', '--', text);
  const canceled = await coterie('cancel', '--', text, `${text}?`, text);
  expect([linesOf(canceled).length, (await queue.counts()).waiting]).toEqual([1, 0]);
  for (const { out, err } of [listed, shown, ...exact, preview, canceled])
    expect(out + err).not.toMatch(/[^\P{Cc}\t\n]|[\p{Bidi_Control}\u2028\ufffd]/u);
});

test('drain needs --yes and the write role, and keeps delayed jobs without --delayed', async () => {
  const queue = createQueue(cluster.peer.namespace('open/'), { name: 'q' });
  const drain = (...args: string[]) => coterie('drain', 'q', '--prefix', 'open/', ...args);
  await queue.addBulk([{ data: 0 }, { data: 1, id: 'a' }, { data: 2 }, { data: 3, delayMs: 600_000 }]);
  await startOne(queue);
  expect(await drain()).toEqual({
    code: 1,
    out: '',
    err: "nothing was removed; add --yes to delete the 2 waiting jobs of the queue 'q', and --delayed for its 1 delayed jobs\n",
  });
  expect(await drain('--delayed')).toMatchObject({ code: 1, err: expect.stringContaining('2 waiting and 1 delayed') });
  const reader = { ...cluster.env, COTERIE_SECRET: readerSecret };
  for (const [code, ...args] of [
    [0, 'waiting', 'q'],
    [0, 'show', 'q', 'a'],
    [3, 'cancel', 'q', 'a'],
    [3, 'drain', 'q', '--yes'],
  ] as const)
    expect(await run(reader, ['queue', ...args, '--prefix', 'open/', '--name', 'reader'])).toMatchObject({ code });
  expect(await drain('--yes')).toEqual({ code: 0, out: 'removed 2\n', err: '' });
  expect(valuesOf(await drain('--yes', '--delayed', '--json'))).toEqual([{ name: 'q', removed: 1 }]);
  expect(await queue.counts()).toEqual({ waiting: 0, delayed: 0, active: 1, failed: 0 });
});

test('del --keep-recipes keeps delayed and running jobs', async () => {
  const queue = createQueue(cluster.peer.namespace('app/'), { name: 'q' });
  await queue.addBulk([{ data: 1 }, { data: 2, delayMs: 600_000 }]);
  await startOne(queue);
  await cluster.peer.put('app/other', 'v');
  expect((await run(cluster.env, ['del', '--all', '--keep-recipes'])).out).toBe('deleted 1\n');
  expect(await queue.counts()).toEqual({ waiting: 0, delayed: 1, active: 1, failed: 0 });
});
