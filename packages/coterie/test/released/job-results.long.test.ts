import { freePorts } from '@coterie/examples/free-ports';
import { guardedLogger } from '@coterie/kv';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import * as current from '../../src/index.js';
import { installRelease, releasesWithPages } from './released-build.mjs';

const patiently = { timeout: 30_000 };
const empty = { waiting: 0, delayed: 0, active: 0, failed: 0 };
const unknown = { code: 'ERR_RESULT_GONE' };

/** One queue, through a member of this build with a retention, and through a client of 0.6.0, which has no results. */
async function mixedQueue() {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-job-results-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  installRelease(releasesWithPages[0]!, folder);
  const entry = pathToFileURL(path.join(folder, 'node_modules/coterie/dist/index.js')).href;
  const released = (await import(/* @vite-ignore */ entry)) as typeof current;
  const port = (await freePorts(1))[0]!;
  const url = `ws://127.0.0.1:${port}`;
  const listen = { port, host: '127.0.0.1' };
  const peer = await current.openPeer({ name: 'a', listen, cluster: { id: 'mixed', peers: { a: url } } });
  onTestFinished(() => peer.close());
  const client = await released.connect({ urls: [url], cluster: { id: 'mixed' } });
  onTestFinished(() => client.close());
  const old = released.createQueue<string>(client, { name: 'q', logger: guardedLogger(undefined) });
  const queue = current.createQueue<string>(peer, { name: 'q', resultRetentionMs: 600_000, logger: false });
  const keys = async () =>
    (await peer.namespace('~recipes/queue/q/').range({ all: true })).entries.map(({ key }) => key);
  return { old, queue, keys };
}

test('a worker of 0.6.0 completes jobs that have a retention, and leaves no key', async () => {
  const { old, queue, keys } = await mixedQueue();
  await queue.add('earlier', { id: 'chosen' });
  const worker = queue.process(() => 'an older result');
  expect(await queue.result('chosen')).toBe('an older result');
  await worker.close();

  const jobs = await queue.addBulk([
    { data: 'chosen', id: 'chosen' },
    { data: 'generated' },
    { data: 'delayed', delayMs: 300 },
    { data: 'flaky', attempts: 2, backoff: 100 },
  ]);
  const results = jobs.map(({ id }) => expect(queue.result(id)).rejects.toMatchObject(unknown));
  const done: string[] = [];
  old.process(({ data, attempt }) => {
    if (data === 'flaky' && attempt === 1) throw new Error('first attempt');
    return done.push(data);
  });
  await Promise.all(results);
  expect(done.sort()).toEqual(['chosen', 'delayed', 'flaky', 'generated']);
  expect(await keys()).toEqual([]);
});

test('0.6.0 counts, cancels, lists and retries the jobs of a queue with results', async () => {
  const { old, queue, keys } = await mixedQueue();
  const [bad, , later] = await queue.addBulk([{ data: 'bad' }, { data: 'good' }, { data: 'later', delayMs: 600_000 }]);
  const worker = queue.process(async ({ data, progress }) => {
    await progress(50);
    if (data === 'bad') throw new Error('refused');
  });
  await expect.poll(() => old.counts(), patiently).toEqual({ ...empty, delayed: 1, failed: 1 });
  await worker.close();
  expect(await old.failed()).toMatchObject([{ id: bad!.id, data: 'bad', attempts: 1, error: 'Error: refused' }]);

  const canceled = expect(queue.result(later!.id)).rejects.toMatchObject(unknown);
  expect(await old.cancel(later!.id)).toBe(true);
  await canceled;

  expect(await old.retry(bad!.id)).toBe(true);
  expect(await queue.get(bad!.id)).toMatchObject({ state: 'waiting', data: 'bad' });
  const retried = queue.result(bad!.id);
  queue.process(() => 'fixed');
  expect(await retried).toBe('fixed');
  expect(await old.counts()).toEqual(empty);
  expect(await keys()).toEqual([expect.stringMatching(/^results\//), expect.stringMatching(/^results\//)]);
});

test('a job that 0.6.0 has retried and run does not keep its old failure', async () => {
  const { old, queue } = await mixedQueue();
  const { id } = await queue.add('bad');
  const worker = queue.process(() => Promise.reject(new Error('refused')));
  await expect(queue.result(id)).rejects.toMatchObject({ code: 'JOB_FAILED' });
  await worker.close();
  expect(await old.retry(id)).toBe(true);
  old.process(() => undefined);
  await expect.poll(() => old.counts(), patiently).toEqual(empty);
  expect(await queue.get(id)).toBeUndefined();
  await expect(queue.result(id)).rejects.toMatchObject(unknown);
});
