import { once } from 'node:events';
import { CoterieError } from '@coterie/errors';
import { openPeer, type Peer } from '@coterie/peer';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { createQueue, type Queue } from '@coterie/recipes';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { limits } from '../src/limits.js';
import type { Page, UnfinishedJob } from '../src/protocol.js';
import { visit, type Visitor } from './served-console.js';

const target = { scope: 'app/', queue: 'mail/é' };
const later = { delayMs: 600_000 };
const patiently = { timeout: 20_000 };

let peer: Peer;
let page: Visitor;
let queue: Queue<unknown>;
let logged: object[];
beforeEach(async () => {
  logged = [];
  const ignore = (): void => undefined;
  const info = (fields: object, message: string): void => {
    if (message === 'console action') logged.push(fields);
  };
  const logger = { debug: ignore, info, warn: ignore, error: ignore };
  peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'test', solo: true }, logger });
  page = await visit(peer, { open: true });
  queue = createQueue(peer.namespace(target.scope), { name: target.queue });
});
afterEach(() => peer.close());

const addMany = (length: number, data: unknown = 0) => queue.addBulk(Array.from({ length }, () => ({ data })));

it.each([
  { jobs: 0, bytes: 1, pages: [0] },
  { jobs: 50, bytes: 1, pages: [50] },
  { jobs: 101, bytes: 1, pages: [50, 50, 1] },
  { jobs: 51, bytes: 10_000, pages: [50, 1] },
  { jobs: 20, bytes: 250_000, pages: [15, 5] },
])('lists $jobs jobs of $bytes bytes once each, in small responses', async ({ jobs, bytes, pages }) => {
  const added = await addMany(jobs, 'x'.repeat(bytes));
  const listed: string[][] = [];
  for (let from: string | undefined = ''; from !== undefined;) {
    const result: Page<UnfinishedJob> = await page.read('queue-jobs', { ...target, state: 'waiting', from });
    expect(JSON.stringify(result).length).toBeLessThan(70_000);
    listed.push(result.items.map(({ id }) => id));
    from = result.next;
  }
  expect(listed.map(({ length }) => length)).toEqual(pages);
  expect(listed.flat()).toEqual(added.map(({ id }) => id));
});

it('lists and shows a job in each state, and cancels only those that have not started', async () => {
  await queue.add('first', { id: 'active' });
  const worker = queue.process((job) => job.progress({ step: 2 }).then(() => once(job.signal, 'abort')), {
    closeTimeoutMs: 0,
  });
  onTestFinished(() => worker.close());
  await expect.poll(async () => (await queue.get('active'))?.progress, patiently).toBeDefined();
  await queue.add('x'.repeat(250_000), { id: 'waiting' });
  await queue.add(null, { id: 'delayed', priority: 3, ...later });
  for (const [state, priority, data, shown, status] of [
    ['active', '0', '"first"', { attempt: '1', data: '"first"', progress: '{"step":2}' }, 409],
    ['waiting', '0', `"${'x'.repeat(1_023)}…`, { attempt: '0', data: `"${'x'.repeat(250_000)}"` }, 200],
    ['delayed', '3', 'null', { data: 'null', progress: '', result: '', error: '' }, 200],
  ] as const) {
    const job = { ...target, name: state };
    const { items } = await page.read('queue-jobs', { ...target, state });
    expect(items).toMatchObject([{ id: state, priority, attempts: '0', data }]);
    expect(await page.read('queue-job', job)).toMatchObject({ state, ...shown });
    expect((await page.call('cancel-job', job)).status).toBe(status);
    expect((await page.call('queue-job', job)).status).toBe(status === 200 ? 404 : 200);
  }
  expect(logged).toMatchObject(['waiting', 'delayed'].map((id) => ({ action: 'cancel-job', ...target, target: id })));
});

it('spares a job that replaces the shown one at any step of a cancel', async () => {
  const { engine } = gatewayHostOf(peer);
  const replace = async (): Promise<void> => {
    await queue.cancel('a');
    await queue.add('new', { id: 'a' });
  };
  for (const step of ['range', 'write'] as const) {
    await replace();
    const { ref } = await page.read('queue-job', { ...target, name: 'a' });
    const proceed = engine[step].bind(engine) as (...args: unknown[]) => Promise<never>;
    const spy = vi
      .spyOn(engine, step)
      .mockImplementationOnce((...args: unknown[]) => replace().then(() => proceed(...args)));
    expect((await page.call('cancel-job', { ...target, name: 'a', ref })).status).toBe(409);
    expect(spy).toHaveBeenCalled();
    spy.mockRestore();
    expect(await queue.get('a')).toMatchObject({ state: 'waiting' });
    expect(await queue.add('again', { id: 'a' })).toMatchObject({ added: false });
  }
});

it.each([
  ['queue', { queue: '' }],
  ['queue-jobs', { state: 'failed' }],
  ['queue-jobs', { state: 'waiting', from: 'no cursor' }],
  ['queue-job', { name: '' }],
  ['cancel-job', { name: 7 }],
  ['drain-queue', { queue: '' }],
])('refuses %s with %j', async (name, input) => {
  expect((await page.call(name, { ...target, ...input })).status).toBe(400);
});

it('drains delayed jobs only on request, and reports and logs the number', async () => {
  await queue.addBulk([{ data: 1 }, { data: 2 }, { data: 3, ...later }]);
  const results = [
    { removed: 2, delayed: false },
    { removed: 1, delayed: true },
  ];
  for (const result of results)
    expect(JSON.parse((await page.call('drain-queue', { ...target, delayed: result.delayed })).body)).toEqual(result);
  expect(logged).toEqual(
    results.map((each) => ({ event: 'console', user: 'anonymous', action: 'drain-queue', ...target, ...each })),
  );
});

it(
  'limits the counts of a large queue on request, and serves them while it is drained',
  { timeout: 60_000 },
  async () => {
    const countMax = limits.countedJobs;
    await addMany(countMax + 1);
    expect((await page.read('queues', target)).items).toMatchObject([{ waiting: countMax + 1 }]);
    expect((await page.read('queues', { ...target, limitCounts: true })).items).toMatchObject([
      { waiting: countMax, countMax },
    ]);

    // The third write stalls, and then fails. The first two mark the start and remove some jobs.
    const { engine } = gatewayHostOf(peer);
    const write = engine.write.bind(engine);
    let fail: (() => void) | undefined;
    vi.spyOn(engine, 'write')
      .mockImplementationOnce(write)
      .mockImplementationOnce(write)
      .mockImplementationOnce(
        () =>
          new Promise(
            (_, reject) => (fail = () => reject(new CoterieError('ERR_NO_LEADER', { message: 'no leader' }))),
          ),
      );
    const draining = page.call('drain-queue', target);
    await expect.poll(() => fail, patiently).toBeDefined();
    expect((await page.read('queue', target)).waiting).toBeLessThan(countMax);
    fail!();
    expect(await draining).toMatchObject({ status: 503, body: expect.stringContaining('removed at least') });
    expect(logged).toMatchObject([{ action: 'drain-queue', outcome: 'unknown' }]);
  },
);
