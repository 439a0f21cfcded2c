import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { block, failure, openThreaded, temporaryFolder, workerFileWith } from '../thread/threaded.js';
import { eventually, openClient, openCluster } from './shaped-cluster.js';
import { ShapedNetwork } from './shaped-network.js';

const slowLink = /a ping to it took at least \d+ ms/;
const slowLoop = /its event loop was blocked for at least \d+ ms/;
const slowDisk = /its disk took at least \d+ ms/;
const brief = { timeoutMs: 300 };

test('a member that loses the quorum to a slow link names it in errors, its status and its log', async () => {
  const network = new ShapedNetwork(1, () => 100);
  const warnings: object[] = [];
  const none = (): void => undefined;
  const logger = { debug: none, info: none, warn: (fields: object) => void warnings.push(fields), error: none };
  const a = (await openCluster(network, ['a', 'b'], { logger }))['a']!;
  network.nearby.add('client');
  const client = await openClient(network, 'client');
  network.roundTripMs = 5000;
  const problem = {
    name: 'b',
    url: 'ws://b',
    reason: 'no-answer',
    message: expect.stringMatching(slowLink) as unknown,
  };
  await eventually(() => expect(a.status().problems).toContainEqual(problem));
  const { message } = await failure(a.get('k', brief));
  expect(message).toMatch(slowLink);
  expect(message).not.toMatch(/sees no problem/);
  expect(warnings).toContainEqual(expect.objectContaining({ peer: 'b', reason: 'no-answer' }));
  await eventually(async () => expect((await failure(client.get('k', brief))).message).toMatch(slowLink));
  network.roundTripMs = 1;
});

test('a member that stops responding is reported as no-answer, not as a wrong address', async () => {
  const network = new ShapedNetwork(1, () => 100);
  const a = (await openCluster(network, ['a', 'b'], { closeTimeoutMs: 1000 }))['a']!;
  network.roundTripMs = 600_000;
  const problem = () => a.status().problems?.find(({ name }) => name === 'b');
  await eventually(() => expect(problem()?.message).toMatch(/within 2000 ms/));
  expect(problem()!.message).not.toMatch(/correct/);
  expect(problem()!.reason).toBe('no-answer');
});

test('timeout errors and the status name a blocked event loop as the cause', async () => {
  const network = new ShapedNetwork(100, () => 100);
  const a = (await openCluster(network, ['a', 'b'], { electionTimeoutMs: 3000 }))['a']!;
  await a.put('k', 'v');
  network.roundTripMs = 1000;
  const calls = [failure(a.get('k', brief)), failure(a.put('k', 'v', brief))];
  block(800);
  for (const { code, message, stack } of await Promise.all(calls)) {
    expect(code).toBe('ERR_TIMEOUT');
    expect(message).toMatch(slowLoop);
    expect(stack).toContain(message);
  }
  network.roundTripMs = 1;
  await eventually(() => expect(a.status().problems?.find(({ name }) => name === 'a')?.message).toMatch(slowLoop));
});

test('an event-loop pause that fails no call is not reported as a problem or as a slow disk', async () => {
  const peer = await openThreaded({ dataDir: temporaryFolder(), thread: false, electionTimeoutMs: 5000 });
  await peer.put('k', 'v');
  const written = peer.put('k', 'w');
  await nextTurn();
  block(2000);
  await written;
  await sleep(1000);
  expect(peer.status().problems).toBeUndefined();
  expect((await failure(peer.get('k', { ...brief, minRevision: 1000 }))).message).toMatch(slowLoop);
});

test('timeout errors and the status name a slow disk as the cause, also with an engine thread', async () => {
  const [preload, trigger] = [join(temporaryFolder(), 'slow-sync.cjs'), join(temporaryFolder(), 'slow')];
  const slowSync = `
    const fs = require('node:fs');
    const { fdatasyncSync } = fs;
    fs.fdatasyncSync = (file) => {
      if (fs.existsSync(${JSON.stringify(trigger)})) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1500);
      fdatasyncSync(file);
    };
    require('node:module').syncBuiltinESMExports();
  `;
  writeFileSync(preload, slowSync);
  // The engine's thread starts the one that syncs the log.
  const workerFile = workerFileWith(`
    import { syncBuiltinESMExports } from 'node:module';
    import threads from 'node:worker_threads';
    threads.Worker = class extends threads.Worker {
      constructor(file, options) {
        super(file, { ...options, execArgv: ['--require', ${JSON.stringify(preload)}] });
      }
    };
    syncBuiltinESMExports();
  `);
  const peer = await openThreaded({ dataDir: temporaryFolder(), thread: { workerFile } });
  await peer.put('k', 'v');
  writeFileSync(trigger, '');
  await eventually(async () => expect((await failure(peer.put('k', 'slow', brief))).message).toMatch(slowDisk));
  await eventually(() => expect(peer.status().problems?.[0]?.message).toMatch(slowDisk));
});
