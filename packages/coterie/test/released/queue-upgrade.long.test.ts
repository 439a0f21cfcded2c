import { freePorts } from '@coterie/examples/free-ports';
import { featureLevels, newestFeatureLevel } from '@coterie/kv/commands';
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { PeerCluster, type Build as MemberBuild } from '../../../peer/test/e2e/processes/peer-cluster.js';
import { childFile, endProcesses } from '../../../peer/test/e2e/processes/peer-process.js';
import * as current from '../../src/index.js';
import { importRelease, type Build } from './import-release.js';
import { lastRelease } from './released-build.mjs';

type AddOptions = Parameters<ReturnType<Build['createQueue']>['add']>[1];

/** The delays and leases that must outlast the last restart and the rise of the level. */
const acrossMs = 20_000;
/** Above the second after which a worker delays a suspect that gets no turn. */
const shortTtlMs = 4_000;

const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, { timeout: 60_000, interval: 100 });

afterEach(async () => expect(await endProcesses()).toEqual([]));

/** A process of `queue-worker.mjs`. */
class WorkerProcess {
  readonly #child: ChildProcess;
  readonly #ttlMs: number;
  /** The queue of each job that `hold` has started. */
  readonly #started: unknown[] = [];

  constructor(folder: string, urls: readonly string[], ttlMs: number) {
    this.#child = fork(path.join(folder, 'queue-worker.mjs'), urls, { execArgv: [] });
    this.#child.on('message', (queue) => this.#started.push(queue));
    this.#ttlMs = ttlMs;
    onTestFinished(() => void this.#child.kill('SIGKILL'));
  }

  send(action: 'complete' | 'hold' | 'throw' | 'release', queue: string): void {
    this.#child.send([action, queue, this.#ttlMs]);
  }

  /** Sends the action, and waits until so many more jobs of the queue have started. */
  async start(action: 'hold' | 'throw', queue: string, jobs = 1): Promise<void> {
    const from = this.#started.length;
    const started = (): number => this.#started.slice(from).filter((name) => name === queue).length;
    this.send(action, queue);
    await eventually(() => expect(started(), `jobs started in '${queue}'`).toBeGreaterThanOrEqual(jobs));
  }

  async kill(): Promise<void> {
    expect(this.#child.kill('SIGKILL')).toBe(true);
    await once(this.#child, 'exit');
  }
}

/** A released client that records every job that it adds. */
class Producer {
  /** `QUEUE/ID` of each acknowledged job. */
  readonly added: string[] = [];
  readonly queues = new Set<string>();
  readonly #build: Build;
  readonly #kv: current.Kv;

  constructor(build: Build, kv: current.Kv) {
    this.#build = build;
    this.#kv = kv;
  }

  async add(name: string, options: AddOptions = {}, data = ''): Promise<void> {
    const { id } = await this.#build.createQueue(this.#kv, { name, attempts: 5, backoff: 300 }).add(data, options);
    this.queues.add(name);
    this.added.push(`${name}/${id}`);
  }

  /** Adds jobs with and without an id, a delay and a retry. */
  async load(signal: AbortSignal): Promise<void> {
    for (let n = 0; !signal.aborted; n++) {
      const options = { id: n % 2 === 0 ? `job-${n}` : undefined, delayMs: (n % 3) * 700 };
      await this.add('load', options, n % 5 === 0 ? 'throws once' : '');
      await sleep(10);
    }
  }

  async reaches(name: string, counts: object): Promise<void> {
    const queue = this.#build.createQueue(this.#kv, { name });
    const expected = { waiting: 0, delayed: 0, active: 0, failed: 0, ...counts };
    await eventually(async () => expect(await queue.counts(), name).toEqual(expected));
  }

  /** The keys and values of the queues whose names begin with `prefix`. */
  async stored(prefix: string): Promise<string[]> {
    const { entries } = await this.#kv.range({ prefix: `~recipes/queue/${prefix}` });
    return entries.map(({ key, value }) => `${key} ${value}`);
  }
}

/** Leaves jobs delayed and running, for the level to rise. */
async function beforeRise(producer: Producer, worker: WorkerProcess): Promise<void> {
  for (const name of ['across-running', 'across-retried', 'across-released', 'across-backoff']) {
    await producer.add(name, name === 'across-backoff' ? { backoff: acrossMs } : {});
    await worker.start('hold', name);
  }
  worker.send('throw', 'across-backoff');
  await producer.reaches('across-backoff', { delayed: 1 });
  await producer.add('across-delayed', { delayMs: acrossMs });
}

/** Takes each path of a healthy job. The worker then dies while it holds them all. */
async function afterRise(producer: Producer, worker: WorkerProcess): Promise<void> {
  for (const name of ['claimed', 'delayed', 'retried', 'released']) {
    await producer.add(name, name === 'delayed' ? { delayMs: 300 } : {});
    await worker.start('hold', name);
  }
  for (const name of ['retried', 'across-retried']) await worker.start('throw', name);
  for (const name of ['released', 'across-released']) {
    worker.send('release', name);
    await producer.reaches(name, { waiting: 1 });
    await worker.start('hold', name);
  }
  await worker.kill();
}

/**
 * Two jobs lose two leases. The third worker records a strike in one by a plain put, and delays the other by a delete
 * and a plain put. Then it dies too.
 */
async function suspects(producer: Producer, newWorker: () => WorkerProcess): Promise<void> {
  await Promise.all([producer.add('suspects'), producer.add('suspects')]);
  const struck = [expect.stringContaining('/delayed/'), expect.stringMatching(/\/running\/.*"strikes":1/)];
  for (let losses = 0; losses <= 2; losses++) {
    const worker = newWorker();
    await worker.start('hold', 'suspects', losses < 2 ? 2 : 1);
    if (losses === 2) await eventually(async () => expect(await producer.stored('suspects')).toEqual(struck));
    await worker.kill();
    await producer.reaches('suspects', { waiting: 2 });
  }
}

/** A worker of this build, which shares the queue `load` with the released ones. @returns the ids of its jobs */
function workBeside(kv: current.Kv): { worker: current.QueueWorker; ids: string[] } {
  const ids: string[] = [];
  const limiter = current.createRateLimiter(kv, { name: 'smtp', rate: 1_000, logger: false });
  const worker = current.createQueue(kv, { name: 'load', logger: false }).process(
    async (job) => {
      if (job.data === 'throws once' && job.attempt === 1) throw new Error('first attempt');
      await job.complete({ success: [kv.op.add(`done/load/${job.id}`, 1)] });
      ids.push(job.id);
    },
    { concurrency: 8, ttlMs: acrossMs, limiter },
  );
  return { worker, ids };
}

async function install(): Promise<{ folder: string; build: Build; member: string }> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-queue-upgrade-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  const build = await importRelease(lastRelease, folder);
  const member = path.join(folder, path.basename(childFile));
  fs.copyFileSync(childFile, member);
  fs.copyFileSync(new URL('queue-worker.mjs', import.meta.url), path.join(folder, 'queue-worker.mjs'));
  return { folder, member, build };
}

async function expectLevel(cluster: PeerCluster, level: number): Promise<void> {
  for (const name of cluster.names)
    await eventually(async () => expect((await cluster.status(name)).featureLevel, name).toBe(level));
}

/** Restarts a member with a build, by default this one, and waits for some load to pass through the cluster. */
async function restart(cluster: PeerCluster, name: string, producer: Producer, build: MemberBuild = {}): Promise<void> {
  expect(await cluster.at(name).call('rebuilds'), name).toBe(0);
  expect(await (await cluster.close(name)).exit).toEqual({ code: 0, signal: null });
  await cluster.start(name, build);
  await cluster.ready([name]);
  const enough = producer.added.length + 30;
  await eventually(() => expect(producer.added.length).toBeGreaterThan(enough));
}

test(
  'a rolling upgrade from the last release, its rollback and a second upgrade lose no job of its clients and workers',
  { timeout: 300_000 },
  async () => {
    const level = featureLevels.leasePages;
    const { folder, build, member } = await install();
    const was = { command: [member, 'coterie'] };
    await using cluster = await PeerCluster.of(['a', 'b', 'c']);
    await Promise.all(cluster.names.map((name) => cluster.start(name, was)));
    await cluster.ready();
    expect(await cluster.at('a').call('build')).toContain(folder);
    await expectLevel(cluster, level);

    const urls = Object.values(cluster.options('a').cluster.peers!);
    await using client = await build.connect({ urls, cluster: { id: 'e2e' }, requestTimeoutMs: 60_000 });
    const producer = new Producer(build, client);
    const [survivor, victim] = [new WorkerProcess(folder, urls, acrossMs), new WorkerProcess(folder, urls, acrossMs)];
    for (const worker of [survivor, victim]) worker.send('complete', 'load');
    await using newClient = await current.connect({ urls, cluster: { id: 'e2e' }, logger: false });
    const beside = workBeside(newClient);
    const stop = new AbortController();
    const steps = async (): Promise<void> => {
      for (const name of cluster.names) await restart(cluster, name, producer, { options: { featureLevelMax: level } });
      for (const name of cluster.names) await restart(cluster, name, producer, was);
      for (const name of ['a', 'b']) await restart(cluster, name, producer);
      await beforeRise(producer, victim);
      const across = await producer.stored('across');
      await expectLevel(cluster, level);
      await restart(cluster, 'c', producer);
      await expectLevel(cluster, newestFeatureLevel);
      expect(await producer.stored('across'), 'the jobs were delayed or running throughout').toEqual(across);
      await afterRise(producer, victim);
      await suspects(producer, () => new WorkerProcess(folder, urls, shortTtlMs));
    };
    await Promise.all([producer.load(stop.signal), steps().finally(() => stop.abort())]);

    for (const name of producer.queues) survivor.send('complete', name);
    for (const name of producer.queues) await producer.reaches(name, {});
    await beside.worker.close();
    expect(beside.ids.length, 'the jobs that this build has run').toBeGreaterThan(0);
    const done: string[] = [];
    for await (const { key, value } of client.namespace('done/').iterate({ all: true })) done.push(`${key} ${value}`);
    expect(done.sort()).toEqual(producer.added.map((job) => `${job} 1`).sort());
    expect(await producer.stored('')).toEqual([]);
    await survivor.kill();
    const hashes = [...(await cluster.equalIndex()).values()];
    expect(hashes).toEqual(hashes.map(() => hashes[0]));
    for (const name of cluster.names) expect(await cluster.at(name).call('rebuilds'), name).toBe(0);
  },
);

test('the last release shares a cron job whose time zone is stored, and keeps that zone', async () => {
  const { build } = await install();
  const [port] = await freePorts(1);
  const url = `ws://127.0.0.1:${port!}`;
  const cluster = { id: 'cron', peers: { a: url } };
  await using peer = await build.openPeer({ name: 'a', dataDir: ':memory:', listen: { port: port! }, cluster });
  await using client = await current.connect({ urls: [url], cluster: { id: 'cron' } });
  const dueMs: number[] = [];
  const schedule = ({ createCron }: Build, kv: current.Kv) =>
    createCron(kv).schedule('tick', '* * * * * *', (run) => dueMs.push(run.scheduledAt.getTime()), {
      misfire: { catchUp: 100 },
    });
  const twoRuns = (enough = dueMs.length + 2) => eventually(() => expect(dueMs.length).toBeGreaterThanOrEqual(enough));
  const states = peer.withEncoding<{ zone?: string }>({ value: 'json' });
  const storedZone = async () => (await states.get('~recipes/cron/tick/state'))?.value.zone;

  const first = await schedule(build, peer);
  await twoRuns();
  expect(await storedZone()).toBeUndefined();
  const upgraded = await schedule(current, client);
  await twoRuns();
  await first.close();
  await twoRuns();
  const rolledBack = await schedule(build, peer);
  await upgraded.close();
  await twoRuns();
  await rolledBack.close();
  expect(await storedZone()).toBe(new Intl.DateTimeFormat().resolvedOptions().timeZone);
  expect(dueMs).toEqual(dueMs.map((_, at) => dueMs[0]! + at * 1_000));
});
