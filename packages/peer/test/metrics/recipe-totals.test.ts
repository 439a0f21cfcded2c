import { setImmediate } from 'node:timers/promises';
import { metricNamesMax, recipeMeterOf, type RecipeMeter } from '@coterie/kv';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import type { Readings } from '../../src/metrics/catalog.js';
import { recipeReadings } from '../../src/metrics/recipe-readings.js';
import { RecipeReporter, type RecipeReport, type ReportReceiver } from '../../src/metrics/recipe-report.js';
import { RecipeTotals, sendersMax } from '../../src/metrics/recipe-totals.js';

type Count = (meter: RecipeMeter) => unknown;

let senders = 0;

class Worker {
  readonly meter = recipeMeterOf({});
  readonly reporter = new RecipeReporter(this.meter, String(senders++));
  link: ReportReceiver | undefined;

  /** Reports over its connection, or over a new one. */
  async report(totals: RecipeTotals): Promise<void> {
    const link: ReportReceiver = (this.link ??= {
      reportRecipes: async (report) => (totals.add(link, report), null),
    });
    await this.reporter.send(link);
  }

  disconnect(totals: RecipeTotals): void {
    if (this.link !== undefined) totals.disconnect(this.link);
    this.link = undefined;
  }

  /** The connection breaks before or after the host has received a report. */
  async lose(totals: RecipeTotals, what: 'request' | 'answer'): Promise<void> {
    this.disconnect(totals);
    const link: ReportReceiver = {
      reportRecipes: async (report) => {
        if (what === 'answer') totals.add(link, report);
        totals.disconnect(link);
        await setImmediate();
        throw new Error('closed');
      },
    };
    await this.reporter.send(link).catch(String);
  }
}

/** Durations are multiples of 1/8 s, so that their sums are exact. */
function anyCount(random: SeededRandom): Count {
  const [name, ok, ms] = [`n${random.nextInt(2)}`, random.nextInt(2) === 0, 125 * random.nextInt(99)];
  const counts: Count[] = [
    (meter) => meter.cronRuns.of(name).record(ok, ms),
    (meter) => meter.registryCalls.of(name).record(ok, ms),
    (meter) => meter.queues.of(name).attempts.record(ok, ms),
    (meter) => meter.queues.of(name).failed++,
    (meter) => meter.queues.of(name).lost++,
    (meter) => meter.locks.rw.waits.record(ok, ms),
    (meter) => meter.locks.mutex.lost++,
  ];
  return counts[random.nextInt(counts.length)]!;
}

/** The model is one meter that has counted the work of all processes since the takeover. */
class Machine {
  totals = new RecipeTotals();
  model = recipeMeterOf({});
  workers = [new Worker(), new Worker(), new Worker()];
  revision = 0;

  async scrape(): Promise<void> {
    await Promise.all(this.workers.map((each) => each.report(this.totals)));
    const meters = this.workers.map(({ meter }) => meter);
    this.model.locks.mutex.waiting = meters.reduce((sum, { locks }) => sum + locks.mutex.waiting, 0);
    this.model.suspendedCronJobs.clear();
    for (const job of meters.flatMap((meter) => [...meter.suspendedCronJobs])) this.model.suspendedCronJobs.add(job);
    this.model.configClients.clear();
    for (const read of meters.flatMap(({ configClients }) => [...configClients])) this.model.configClients.add(read);
    expect(linesOf(this.totals.read())).toEqual(linesOf(recipeReadings(this.model)));
  }

  /** What a killed process has counted since its last report is lost. */
  async replace(worker: Worker, beforeKill?: Count): Promise<void> {
    await worker.report(this.totals);
    beforeKill?.(worker.meter);
    worker.disconnect(this.totals);
    this.workers[this.workers.indexOf(worker)] = new Worker();
  }

  async takeOver(host: Worker): Promise<void> {
    await this.scrape();
    await this.replace(host);
    for (const worker of this.workers) worker.disconnect(this.totals);
    [this.totals, this.model] = [new RecipeTotals(), recipeMeterOf({})];
    for (const { meter } of this.workers) {
      for (const kind of ['cronRuns', 'registryCalls'] as const)
        for (const name of meter[kind].byName.keys()) this.model[kind].of(name);
      for (const [name, { counts, countsRevision = 0 }] of meter.queues.byName) {
        const queue = this.model.queues.of(name);
        if (countsRevision > (queue.countsRevision ?? 0)) Object.assign(queue, { counts, countsRevision });
      }
    }
  }

  step(random: SeededRandom): unknown {
    const [worker, n] = [this.workers[random.nextInt(3)]!, random.nextInt(10)];
    const count = (what: Count) => [worker.meter, this.model].map(what);
    const counted = { counts: { waiting: n }, countsRevision: ++this.revision };
    const steps: (() => unknown)[] = [
      ...Array.from({ length: 6 }, () => () => count(anyCount(random))),
      () => count((meter) => Object.assign(meter.queues.of('n0'), counted)),
      () => (worker.meter.locks.mutex.waiting = n),
      () => worker.meter.configClients.add(() => ({ namespace: 'pay', version: n, stale: n % 2 === 0 })),
      () => worker.meter.configClients.clear(),
      () => worker.meter.suspendedCronJobs.add({ name: `n${n % 2}` }),
      () => worker.meter.suspendedCronJobs.clear(),
      () => {
        const first = worker.report(this.totals);
        count(anyCount(random));
        return Promise.all([first, worker.report(this.totals)]);
      },
      () => worker.lose(this.totals, 'request'),
      () => worker.lose(this.totals, 'answer'),
      () => this.replace(worker, n < 5 ? anyCount(random) : undefined),
      () => (n < 3 ? this.takeOver(worker) : this.scrape()),
    ];
    return steps[random.nextInt(steps.length)]!();
  }
}

function linesOf(readings: Readings): string[] {
  return Object.entries(readings)
    .flatMap(([name, samples]) => samples.map((each) => name + JSON.stringify(each)))
    .sort();
}

test.each([1, 2, 3, 4])(
  'metrics summed over processes equal those of one meter that counted every event (seed %i)',
  async (seed) => {
    const [random, machine] = [new SeededRandom(seed), new Machine()];
    for (let step = 0; step < 200; step++) await machine.step(random);
    await machine.scrape();
  },
);

test('the limit on queue and namespace labels in metrics applies to all processes together', async () => {
  const totals = new RecipeTotals();
  for (const prefix of 'ab') {
    const worker = new Worker();
    for (let n = 0; n <= metricNamesMax; n++) {
      Object.assign(worker.meter.queues.of(`${prefix}${n}`), { failed: 1, counts: { waiting: 1 }, countsRevision: 1 });
      worker.meter.configClients.add(() => ({ namespace: `${prefix}${n}`, version: 1, stale: false }));
    }
    await worker.report(totals);
  }
  const read = totals.read();
  expect(read.coterie_queue_jobs_failed_total!.slice(metricNamesMax)).toEqual([
    { labels: { queue: '(other)' }, value: metricNamesMax + 2 },
  ]);
  expect(read.coterie_queue_jobs).toHaveLength(metricNamesMax);
  expect(read.coterie_config_stale).toHaveLength(metricNamesMax);
});

test('the totals detect duplicate reports only from recent senders, and ignore unknown metrics', () => {
  const [totals, connection] = [new RecipeTotals(), {}];
  const sample = { labels: { kind: 'rw' }, value: 1 };
  const series = ['coterie_locks_lost_total', 'future'].map((name) => ({ name, sample })) as RecipeReport['series'];
  for (let n = 0; n <= sendersMax; n++) totals.add(connection, { sender: String(n), sequence: 1, series: [] });
  for (const sender of ['1', '0']) totals.add(connection, { sender, sequence: 1, series });
  expect(totals.read()).toEqual({ coterie_locks_lost_total: [sample] });
});
