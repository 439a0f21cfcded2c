import { newestFeatureLevel } from '@coterie/kv/commands';
import { openStore } from '@coterie/mvcc';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { createQueue, openPeer, restoreBackup, type Kv } from '../../src/index.js';
import { unpack } from '@coterie/test-support/archive';
import { fixture, releasesWithMachines, releasesWithQueues, releasesWithResults } from './released-build.mjs';

const cluster = { id: 'released', solo: true } as const;

/** Runs the jobs that `leaveJobs` left. */
async function drain(kv: Kv, name: string): Promise<void> {
  const queue = createQueue<string>(kv, { name });
  expect(await queue.counts()).toEqual({ waiting: 1, delayed: 3, active: 1, failed: 1 });
  expect(await queue.failed()).toMatchObject([{ id: 'failed', data: 'failed', error: 'Error: refused' }]);
  expect(await queue.add('again', { id: 'delayed' })).toMatchObject({ added: false });
  expect(await queue.retry('failed')).toBe(true);

  const runs: string[] = [];
  const worker = queue.process(({ data, attempt }) => runs.push(`${data} ${attempt}`));
  const left = { waiting: 0, delayed: 1, active: 0, failed: 0 };
  await vi.waitFor(async () => expect(await queue.counts()).toEqual(left), 40_000);
  await worker.close();
  expect(runs.sort()).toEqual(['delayed 1', 'failed 1', 'retried 2', 'running 1', 'waiting 1']);
  expect(await queue.cancel('tomorrow')).toBe(true);
}

describe.concurrent.each(releasesWithQueues)('waiting, delayed, running and failed jobs of %s', (release) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-queues-'));
  beforeAll(() => unpack(fixture(release, 'data.br'), folder));
  afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

  async function drainAll(kv: Kv): Promise<void> {
    const lookAlikes = async () => (await kv.range({ prefix: 'look-alike/' })).entries.length;
    expect(await lookAlikes()).toBe(releasesWithMachines.includes(release) ? 2 : 0);
    await Promise.all([drain(kv, 'checkpointed'), drain(kv, 'logged')]);
    await vi.waitFor(async () => expect(await lookAlikes()).toBe(0), 20_000);
  }

  test('run on a peer that was killed', async () => {
    await using peer = await openPeer({ name: 'queues', dataDir: path.join(folder, 'queues'), cluster });
    await drainAll(peer);
    expect(peer.status().featureLevel).toBe(newestFeatureLevel);
  });

  test('run on a store that was killed', async () => {
    await using store = await openStore({ dir: path.join(folder, 'queues-store') });
    await drainAll(store);
  });

  test('are listed and removed', async () => {
    const options = { name: 'x', dataDir: path.join(folder, 'removed'), cluster };
    await restoreBackup(fs.createReadStream(path.join(folder, 'queues.backup')), options);
    await using peer = await openPeer(options);
    const queue = createQueue<string>(peer, { name: 'logged' });
    // The running job returns when its worker's lease ends.
    await vi.waitFor(
      async () => expect(await queue.counts({ limit: 2 })).toMatchObject({ active: 0, delayed: 1 }),
      40_000,
    );
    const waiting = await queue.list('waiting');
    const expected = ['delayed 0', 'retried 1', 'running 0', 'waiting 0'];
    expect(waiting.map(({ id, attempts }) => `${id} ${attempts}`).sort()).toEqual(expected);
    expect(await queue.list('delayed')).toMatchObject([{ id: 'tomorrow', data: 'tomorrow', priority: 0 }]);
    expect(await queue.drain({ delayed: true })).toBe(5);
    const { entries } = await peer.range({ prefix: '~recipes/queue/logged/' });
    expect(entries.map(({ key }) => key)).toEqual([expect.stringContaining('/failed/failed/')]);
  });

  test('run after a restore', async () => {
    const options = { name: 'x', dataDir: path.join(folder, 'restored'), cluster };
    await restoreBackup(fs.createReadStream(path.join(folder, 'queues.backup')), options);
    await using peer = await openPeer(options);
    await drainAll(peer);
  });
});

describe.concurrent.each(releasesWithResults)('job results and progress of %s', (release) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-results-'));
  beforeAll(() => unpack(fixture(release, 'data.br'), folder));
  afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

  async function readResults(kv: Kv, name: string): Promise<void> {
    const queue = createQueue<string>(kv, { name, resultRetentionMs: 60_000 });
    for (const [id, state] of Object.entries({ completed: 'completed', failed: 'failed', running: 'active' }))
      expect(await queue.get(id)).toMatchObject({ state, data: id, attempt: 1, progress: { of: id } });
    expect(await queue.result('completed')).toEqual({ pages: 3 });
    await expect(queue.result('failed')).rejects.toMatchObject({ code: 'JOB_FAILED', message: 'Error: refused' });
    queue.process(() => 'resumed');
    expect(await queue.result('running', { timeoutMs: 40_000 })).toBe('resumed');
  }

  test('are read on a peer that was killed, and the running job is repeated', async () => {
    await using peer = await openPeer({ name: 'results', dataDir: path.join(folder, 'results'), cluster });
    await Promise.all([readResults(peer, 'checkpointed'), readResults(peer, 'logged')]);
  });
});
