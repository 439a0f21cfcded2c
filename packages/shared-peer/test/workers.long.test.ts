import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import { Worker as Thread } from 'node:worker_threads';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openSharedPeer, type SharedPeerOptions } from 'coterie';
import { hostOptions, pauseReport, workerFile } from './hosts.js';

/** The full size is 20. */
const takeovers = Number(process.env.SHARED_TAKEOVERS ?? 4);
const patient = { timeout: 60_000, interval: 10 };

/** What a worker has reported so far. */
interface Reports {
  hosts?: true;
  count?: number;
  tookMs?: number;
  failure?: string;
  rests?: true;
  checked?: boolean;
  unblocked?: true;
  member?: string | undefined;
}

interface Running {
  readonly worker: Worker;
  readonly reports: Reports;
  readonly exited: Promise<unknown[]>;
  longestMs: number;
}

class Workers {
  readonly all: Running[] = [];
  readonly failures: string[] = [];

  constructor() {
    cluster.setupPrimary({ exec: workerFile, execArgv: [] });
    onTestFinished(async () => {
      for (const { worker } of this.all) worker.process.kill('SIGKILL');
      await Promise.all(this.all.map(({ exited }) => exited));
    });
  }

  get live(): Running[] {
    return this.all.filter(({ worker }) => !worker.isDead());
  }

  async start(options: SharedPeerOptions, locks: object = {}): Promise<Running> {
    const worker = cluster.fork({ SHARED_OPTIONS: JSON.stringify(options), LOCK_OPTIONS: JSON.stringify(locks) });
    const running: Running = { worker, reports: {}, exited: once(worker, 'exit'), longestMs: 0 };
    this.all.push(running);
    worker.on('message', (report: Reports) => {
      Object.assign(running.reports, report);
      running.longestMs = Math.max(running.longestMs, report.tookMs ?? 0);
      if (report.failure !== undefined) this.failures.push(report.failure);
    });
    await this.progress([running]);
    return running;
  }

  /** Waits until each worker has completed a write that it began after this call. */
  async progress(workers = this.live): Promise<void> {
    const before = workers.map(({ reports }) => reports.count ?? 0);
    const advanced = (): boolean => workers.every(({ reports }, at) => (reports.count ?? 0) > before[at]! + 1);
    await vi.waitUntil(() => this.failures.length > 0 || advanced(), patient);
    expect(this.failures).toEqual([]);
  }

  /** Stops the writes, and compares the counter with each worker's count, watch and lock. */
  async verify(options: SharedPeerOptions): Promise<void> {
    const { live } = this;
    for (const { worker } of live) worker.send({ order: 'rest' });
    await vi.waitUntil(() => live.every(({ reports }) => reports.rests), patient);
    await using shared = await openSharedPeer(options);
    let counter = 0;
    for (const { worker, reports } of this.all) {
      const stored = Number((await shared.get(`own/${worker.process.pid}`))?.value);
      // A killed worker may not have reported its last write.
      expect(worker.isDead() ? [0, 1] : [0]).toContain(stored - reports.count!);
      counter += stored;
    }
    expect((await shared.get('counter'))?.value).toBe(String(counter));
    for (const { worker } of live) worker.send({ order: 'check', counter });
    await vi.waitUntil(() => live.every(({ reports }) => reports.checked !== undefined), patient);
    expect([this.failures, live.every(({ reports }) => reports.checked)]).toEqual([[], true]);
  }
}

describe('workers of node:cluster', () => {
  it.each([
    ['killed', false],
    ['closed', false],
    ['killed', true],
  ] as const)(
    'lose nothing when the host is %s (thread: %s)',
    async (how, thread) => {
      const options = { ...(await hostOptions(1))[0]!, thread };
      const workers = new Workers();
      await Promise.all(Array.from({ length: thread ? 3 : 8 }, () => workers.start(options)));
      const pausesMs: number[] = [];
      for (let round = 0; round < takeovers; round++) {
        const hosts = workers.live.filter(({ reports }) => reports.hosts);
        expect(hosts).toHaveLength(1);
        for (const each of workers.all) each.longestMs = 0;
        if (how === 'killed') hosts[0]!.worker.process.kill('SIGKILL');
        else hosts[0]!.worker.send({ order: 'close' });
        const [code] = await hosts[0]!.exited;
        if (how === 'closed') expect(code).toBe(0);
        await workers.progress();
        pausesMs.push(Math.max(...workers.live.map(({ longestMs }) => longestMs)));
        await workers.start(options);
      }
      await workers.verify(options);
      console.log(pauseReport(`host ${how}, thread: ${thread}`, pausesMs));
    },
    600_000,
  );
});

describe('a worker thread that hosts the peer', () => {
  it('is replaced by another process after it is terminated', async () => {
    const [options] = await hostOptions(1);
    const program = `import(${JSON.stringify(new URL('../../coterie/dist/index.js', import.meta.url).href)})
      .then(({ openSharedPeer }) => openSharedPeer(${JSON.stringify(options)}))
      .then(() => require('node:worker_threads').parentPort.postMessage('open'))`;
    const thread = new Thread(program, { eval: true, execArgv: [] });
    onTestFinished(async () => {
      await thread.terminate();
    });
    await once(thread, 'message');
    const workers = new Workers();
    const attached = await workers.start(options!);
    await thread.terminate();
    await workers.progress();
    expect(attached.reports.hosts).toBe(true);
  });
});

describe('a host process that is blocked', () => {
  /** Blocks the host of the first member, and returns how many writes another of its workers completed meanwhile. */
  async function writesWhileBlocked(hosts: SharedPeerOptions[], ms: number): Promise<[number, Running]> {
    const workers = new Workers();
    // The blocked process renews nothing, and a default lock may have only 5.7 s left. The others keep the default.
    const [host] = await Promise.all(hosts.map((options, at) => workers.start(options, at ? {} : { ttlMs: 30_000 })));
    const attached = await workers.start(hosts[0]!);
    const before = attached.reports.count!;
    host!.worker.send({ order: 'block', ms });
    await vi.waitUntil(() => host!.reports.unblocked, patient);
    const writes = attached.reports.count! - before;
    await workers.progress();
    await workers.verify(hosts[0]!);
    return [writes, attached];
  }

  it('stalls the other workers of a single host', async () => {
    const [, attached] = await writesWhileBlocked(await hostOptions(1), 3_000);
    expect(attached.longestMs).toBeGreaterThan(2_500);
  });

  it('keeps its connections open, and serves them once it is unblocked', async () => {
    const [options] = await hostOptions(1);
    const host = await new Workers().start(options!);
    const debug = vi.fn();
    await using shared = await openSharedPeer({
      ...options!,
      logger: { debug, info: debug, warn: debug, error: debug },
    });
    host.worker.send({ order: 'block', ms: 2_000 });
    await vi.waitUntil(() => host.reports.unblocked, patient);
    await shared.put('k', 'v');
    expect(debug.mock.calls.filter(([, message]) => message === 'connection lost')).toEqual([]);
  });

  it('is bypassed even by a process that only watches', async () => {
    const hosts = await hostOptions(3);
    const workers = new Workers();
    const [host] = await Promise.all(hosts.map((options) => workers.start(options)));
    await using shared = await openSharedPeer(hosts[0]!);
    await using other = await openSharedPeer(hosts[1]!);
    await shared.put('k', 'before');
    const watch = shared.watch('k', { initial: true })[Symbol.asyncIterator]();
    await watch.next();
    host!.worker.send({ order: 'block', ms: 12_000 });
    await new Promise((resolve) => setTimeout(resolve, 500));
    await other.put('k', 'after');
    await watch.next();
    expect(host!.reports.unblocked).toBeUndefined();
  });

  it('does not stall them with thread: true', async () => {
    const [writes] = await writesWhileBlocked([{ ...(await hostOptions(1))[0]!, thread: true }], 4_500);
    expect(writes).toBeGreaterThan(10);
  });

  it('is bypassed through another member, until it is back', async () => {
    const [writes, { worker, reports, longestMs }] = await writesWhileBlocked(await hostOptions(3), 5_000);
    expect(writes).toBeGreaterThan(5);
    await vi.waitFor(
      () => {
        worker.send({ order: 'status' });
        expect(reports.member).toBe('a');
      },
      { ...patient, interval: 200 },
    );
    console.log(pauseReport('one of three hosts blocked', [longestMs]));
  });
});
