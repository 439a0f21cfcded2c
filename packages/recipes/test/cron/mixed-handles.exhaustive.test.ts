// One cron job through several handles with equal, missing and different options, against a model.
// COTERIE_FUZZ_SEED chooses the first seed, and COTERIE_HANDLE_RUNS the number of seeds.
import { once } from 'node:events';
import { SeededRandom } from '@coterie/raft/testing';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createCron, type Cron, type CronJob, type CronRun, type JobOptions } from '../../src/index.js';
import { threeProcesses, World, type Process } from '../world.js';

const firstSeed = Number(process.env['COTERIE_FUZZ_SEED'] ?? 1);
const seeds = Array.from({ length: Number(process.env['COTERIE_HANDLE_RUNS'] ?? 12) }, (_, at) => firstSeed + at);

const hourMs = 3_600_000;
const ttlMs = 4 * hourMs;
/** When it is 3:00 in each zone in January, as an hour of UTC. */
const dueHours: Readonly<Record<string, number>> = { UTC: 3, 'America/New_York': 8, 'Asia/Tokyo': 18 };
const zones = Object.keys(dueHours);

/** A process on a machine in some time zone. All of them run in this one, so each sets `TZ` when it reads its clock. */
class Machine {
  readonly process: Process;
  readonly #kept: Cron<Process['kv']> | undefined;

  constructor(
    world: World,
    readonly zone: string,
    keepsHandle = true,
  ) {
    this.process = world.process(zone);
    const { clock } = this.process;
    clock.wallNow = () => {
      if (process.env['TZ'] !== zone) vi.stubEnv('TZ', zone);
      return clock.wallMs;
    };
    this.#kept = keepsHandle ? this.#create() : undefined;
  }

  schedule(run: (run: CronRun) => unknown, options?: JobOptions): Promise<CronJob> {
    this.process.clock.wallNow();
    return (this.#kept ?? this.#create()).schedule('report', '0 3 * * *', run, options);
  }

  #create(): Cron<Process['kv']> {
    return createCron(this.process.kv, { clock: this.process.clock, ttlMs, logger: false });
  }
}

/** Processes that schedule one daily job, and the zone that it should have. */
class Fleet {
  readonly world = new World();
  /** Oldest first. */
  handles: { machine: Machine; tz: string | undefined; job: CronJob }[] = [];
  zone: string | undefined;
  readonly #machines: Machine[] = [];
  readonly #runs: { dueMs: number; startedMs: number }[] = [];

  constructor() {
    this.world.setCalendar(Date.UTC(2027, 0, 4));
  }

  add(zone: string, keepsHandle?: boolean): Machine {
    this.#machines.push(new Machine(this.world, zone, keepsHandle));
    return this.#machines.at(-1)!;
  }

  async schedule(machine: Machine, options: JobOptions = {}): Promise<CronJob> {
    const record = ({ scheduledAt }: CronRun) =>
      this.#runs.push({ dueMs: scheduledAt.getTime(), startedMs: machine.process.clock.wallMs });
    const job = await machine.schedule(record, options);
    this.handles.push({ machine, tz: options.tz, job });
    await this.#changed();
    return job;
  }

  async close(job: CronJob): Promise<void> {
    this.handles = this.handles.filter((handle) => handle.job !== job);
    await job.close();
    await this.#changed();
  }

  async crash(machine: Machine): Promise<void> {
    this.handles = this.handles.filter((handle) => handle.machine !== machine);
    machine.process.kill();
    await this.#changed();
  }

  /** @returns the runs that have started meanwhile */
  async pass(hours: number) {
    for (let hour = 0; hour < hours; hour++) await this.world.pass(hourMs, hourMs);
    return this.#runs.splice(0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.#machines) process.cut = process.blocked = false;
    await Promise.all([...this.#machines.map(({ process }) => process.close()), this.world.pass(2_000, 500)]);
  }

  async #changed(): Promise<void> {
    const configured = this.handles.findLast(({ tz }) => tz !== undefined)?.tz;
    const live = this.handles.map(({ machine }) => machine.zone);
    this.zone = configured ?? live.find((zone) => zone === this.zone) ?? live.at(-1);
    await this.world.settle();
  }
}

const hourOf = (ms: number | Date | undefined): number => new Date(ms!).getUTCHours();

describe('the time zone of a job', () => {
  afterEach(() => vi.unstubAllEnvs());

  it.each(seeds)('is the same in all processes, while they come and go: seed %i', async (seed) => {
    const random = new SeededRandom(seed);
    await using fleet = new Fleet();
    const misfire = random.pick(['skip', 'once'] as const);
    for (let step = 0; step < 6; step++) {
      const { handles } = fleet;
      const action = handles.length < 2 ? 'join' : random.pick(['close', 'crash', handles.length < 3 && 'join']);
      if (action === 'join') {
        const isBeside = handles.length > 0 && random.chance(0.2);
        const machine = isBeside ? random.pick(handles).machine : fleet.add(random.pick(zones), random.chance(0.5));
        const job = await fleet.schedule(machine, { misfire, tz: random.chance(0.3) ? random.pick(zones) : undefined });
        expect(hourOf(job.next()), 'the first answer').toBe(dueHours[fleet.zone!]);
      } else if (action === 'crash') {
        await fleet.crash(random.pick(handles).machine);
      } else {
        await fleet.close(random.pick(handles).job);
      }
      // The session of a crashed process ends.
      await fleet.pass(7 + random.nextInt(6));
      if (fleet.zone === undefined) continue;
      const hour = dueHours[fleet.zone];
      const runs = await fleet.pass(24);
      expect(runs.map(({ dueMs, startedMs }) => [hourOf(dueMs), startedMs - dueMs])).toEqual([[hour, 0]]);
      for (const { job, tz } of fleet.handles) if (tz === undefined) expect(hourOf(job.next())).toBe(hour);
    }
  });

  it.each(['stays', 'starts later'])('changes without making up for a run if the other process %s', async (how) => {
    await using fleet = new Fleet();
    const join = () => fleet.schedule(fleet.add('America/New_York'), { misfire: 'once' });
    const first = await fleet.schedule(fleet.add('UTC'), { misfire: 'once' });
    if (how === 'stays') await join();
    expect(await fleet.pass(10)).toHaveLength(1);
    await fleet.close(first);
    if (how !== 'stays') await join();
    expect((await fleet.pass(24)).map(({ dueMs }) => new Date(dueMs).toJSON())).toEqual(['2027-01-05T08:00:00.000Z']);
  });

  it('changes without forgetting the runs that were missed during a downtime', async () => {
    await using fleet = new Fleet();
    await fleet.close(await fleet.schedule(fleet.add('UTC')));
    await fleet.pass(48);
    await fleet.schedule(fleet.add('America/New_York'), { misfire: { catchUp: 5 } });
    expect((await fleet.pass(1)).map(({ dueMs }) => hourOf(dueMs))).toEqual([8, 8]);
  });

  it('is not kept for a process whose own zone has no name', async () => {
    await using fleet = new Fleet();
    const first = await fleet.schedule(fleet.add('Asia/Tokyo'));
    await fleet.schedule(fleet.add('XYZ-3'));
    await fleet.close(first);
    await fleet.pass(2);
    expect((await fleet.pass(24)).map(({ dueMs }) => hourOf(dueMs))).toEqual([0]);
  });

  it('is followed by a process whose own zone has no name, and survives the deletion of all keys', async () => {
    await using fleet = new Fleet();
    for (const zone of ['XYZ-3', 'Asia/Tokyo', 'UTC', 'XYZ-3']) await fleet.schedule(fleet.add(zone));
    expect((await fleet.pass(24)).map(({ dueMs }) => hourOf(dueMs))).toEqual([18]);
    await fleet.add('UTC').process.kv.delete({ all: true });
    expect((await fleet.pass(24)).map(({ dueMs }) => hourOf(dueMs))).toEqual([18]);
  });
});

describe('a run whose process closes', () => {
  /** Each ends once `closing` has resolved. */
  const functions: Record<string, (run: CronRun, closing: Promise<unknown>) => Promise<unknown>> = {
    'returns at its signal': (run) => once(run.signal, 'abort'),
    'throws at its signal': (run) => once(run.signal, 'abort').then(() => run.signal.throwIfAborted()),
    'reads its signal only afterwards': (run, closing) => closing.then(() => run.signal.aborted),
    'never reads its signal': (_, closing) => closing,
  };
  const cases = Object.keys(functions).flatMap((kind) =>
    (['before', 'after'] as const).flatMap((claim) => ['job', 'store'].map((what) => ({ kind, claim, what }))),
  );

  it.each(cases)('and that $kind, with claim $claim, when the $what closes', async ({ kind, claim, what }) => {
    const { world, a, b } = threeProcesses();
    world.setCalendar(Date.UTC(2027, 0, 4, 2, 59, 59));
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    const schedule = ({ kv, clock }: Process, run: (run: CronRun) => unknown) =>
      createCron(kv, { clock, logger }).schedule('report', '0 3 * * *', run, { claim, tz: 'UTC' });
    const [closing, repeat] = [new AbortController(), vi.fn()];
    const first = await schedule(a, (run) => functions[kind]!(run, once(closing.signal, 'abort')));
    await world.pass(1_000, 500);
    const second = await schedule(b, repeat);
    const closed = what === 'job' ? first.close() : a.close();
    await world.settle();
    closing.abort();
    await Promise.all([closed, world.pass(1_000, 500)]);
    const isComplete = kind === 'never reads its signal';
    expect(repeat).toHaveBeenCalledTimes(Number(!isComplete && claim === 'after'));
    expect(await second.history()).toMatchObject([{ ok: isComplete || claim === 'after' }]);
    expect([logger.warn.mock.calls, logger.error.mock.calls]).toEqual([[], []]);
  });
});
