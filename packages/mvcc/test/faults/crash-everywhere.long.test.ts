// Replays one member's recorded workload on a simulated disk and a model of LevelDB, with a fault at each disk call:
//
// - The process dies before, during or after the call, and perhaps again during the next startup. If the page cache is
//   lost, each unsynced sector keeps one of its versions, and any subset of unsynced names and batches survives.
// - The call fails with EIO or ENOSPC. A failed sync persists some sectors and drops the others.
// - The call completes after all other pending work.
// - A read returns a flipped bit or ends early. The caller must get the right answer or an error.
//
// A member that stops must report a documented error. After a restart, it must have every entry that it acknowledged.
// It must then finish the workload and match a member without faults, even after another power loss.
import { SeededRandom } from '@coterie/raft/testing';
import { beforeAll, expect, test } from 'vitest';
import { CoterieError } from '@coterie/errors';
import type { DiskStrike } from '@coterie/wal/testing';
import { pageLimits } from '@coterie/store';
import { tinyLimits } from '../../../store/test/fixture.js';
import { smallPages } from '../lease/small-pages.js';
import { Hardware, type Crash, type Loss, type Moment } from './hardware.js';
import { Member, Promised } from './member.js';
import { WrongRead } from './past-reads.js';
import { record, type Recording } from './recording.js';

/** `COTERIE_FAULTS=all` tries every fault at every call, instead of a new random sample in each run. */
const all = process.env['COTERIE_FAULTS'] === 'all';
const seed = Number(process.env['COTERIE_FAULTS_SEED'] ?? Date.now() % 1_000_000);
/** In full, the largest test has over 10,000 cases instead of 150. */
const hangMs = all ? 7_200_000 : 1_800_000;
/** The most failures that one test reports. */
const failuresMax = 5;

const order = 5;
const length = 72;
let recording: Recording;
/** The numbers of disk calls and completions in a run without faults. */
let calls = 0;
let completions = 0;
/** Its checkpoints, each with the number of calls up to its end. */
const checkpoints: { index: number; blockBytes: number; calls: number }[] = [];

beforeAll(async () => {
  Object.assign(pageLimits, smallPages(3));
  recording = await record(3, length, [20, 54]);
  const hardware = new Hardware(order, 1);
  const promised = new Promised();
  promised.onCheckpoint = (index, blockBytes) => checkpoints.push({ index, blockBytes, calls: hardware.calls });
  await live(hardware, promised);
  calls = hardware.calls;
  completions = hardware.completions;
});

type Ending = 'end' | 'died' | 'stopped';

/** Runs a member until the recording ends, it crashes, or it stops with a documented error. */
async function live(
  hardware: Hardware,
  promised: Promised,
  errors: readonly string[] = [],
  faults: () => number = () => 0,
): Promise<Ending> {
  const life = hardware.boot();
  const member = new Member(life, recording, promised);
  try {
    await member.open();
    await member.run();
    await member.checkEnd();
    if (faults() === 0) expect(member.failedReads).toBe(0);
    await member.close();
  } catch (error) {
    // Errors after the simulated crash are ignored, because a real process would be dead.
    if (life.dead) return 'died';
    if (error instanceof WrongRead) throw error;
    const told = member.failures[0] ?? error;
    if (faults() > 0 && told instanceof CoterieError && errors.includes(told.code)) return 'stopped';
    throw told;
  }
  return life.dead ? 'died' : 'end';
}

/** Writes after the restart must be as durable as those before it. */
async function goesOn(hardware: Hardware, promised: Promised): Promise<void> {
  expect(await live(hardware, promised)).toBe('end');
  hardware.strike('power');
  expect(await live(hardware, promised)).toBe('end');
}

/** Crashes a member, optionally crashes it again during recovery, and then runs it to the end. */
async function crash(chance: number, first: Crash, second?: Crash): Promise<Ending> {
  const hardware = new Hardware(order, chance);
  const promised = new Promised();
  hardware.crashAt(first);
  const ending = await live(hardware, promised);
  if (second !== undefined) {
    hardware.crashAt(second);
    await live(hardware, promised);
    hardware.spare();
  }
  await goesOn(hardware, promised);
  return ending;
}

async function fault(chance: number, call: number, strike: DiskStrike, loss: Loss): Promise<Ending> {
  const hardware = new Hardware(order, chance);
  const promised = new Promised();
  hardware.strikeAt(call, strike);
  // Unreadable data counts as corrupt, just like data that is read incorrectly.
  const full = strike.kind === 'error' && strike.code === 'ENOSPC';
  const errors = full ? ['ERR_STORAGE', 'ERR_NO_SPACE'] : ['ERR_CORRUPT', 'ERR_STORAGE'];
  const ending = await live(hardware, promised, errors, () => 1);
  hardware.strike(loss);
  await goesOn(hardware, promised);
  return ending;
}

interface Job {
  readonly name: string;
  readonly run: () => Promise<Ending>;
}

/** Some of the jobs that `at` makes for each number up to `count`, or all of them. */
async function each(
  count: number,
  share: number,
  at: (number: number) => readonly Job[],
): Promise<Map<Ending, number>> {
  const random = new SeededRandom(seed);
  const outcomes = new Map<Ending, number>();
  let jobs = Array.from({ length: count }, (_, number) => at(number + 1)).flat();
  if (!all) jobs = Array.from({ length: share }, () => jobs[random.nextInt(jobs.length)] as Job);
  const failures: Error[] = [];
  for (const { name, run } of jobs) {
    try {
      const ending = await run();
      outcomes.set(ending, (outcomes.get(ending) ?? 0) + 1);
    } catch (cause) {
      failures.push(new Error(`COTERIE_FAULTS_SEED=${seed}, ${name} of ${calls}: ${String(cause)}`, { cause }));
      if (failures.length === failuresMax) break;
    }
  }
  if (failures.length > 0) throw new AggregateError(failures, failures.map(({ message }) => message).join('\n'));
  return outcomes;
}

const moments: readonly Moment[] = ['before', 'middle', 'after'];
const losses: readonly Loss[] = ['power', 'process'];

test('the recorded workload includes snapshots, compaction and over 300 disk calls', () => {
  const { steps, truths } = recording;
  expect(steps.filter(({ kind }) => kind === 'snapshot').length).toBe(2);
  expect([...truths.values()].at(-1)?.compactRevision).toBeGreaterThan(20);
  expect(calls).toBeGreaterThan(300);
});

test('the recorded workload includes a lease migration in several batches, and snapshots at levels 8 and 9', () => {
  const snapshots = recording.steps.flatMap((step) => (step.kind === 'snapshot' ? [step.meta.index] : []));
  expect(snapshots.map((index) => recording.truths.get(index)?.featureLevel)).toEqual([8, 9]);
  const paged = checkpoints.filter(({ blockBytes }) => blockBytes > 0);
  expect(paged[1]!.index).toBeLessThan(snapshots[1]!);
  expect(paged[0]!.blockBytes).toBeGreaterThan(1.5 * tinyLimits.checkpointBatchBytes!);
});

test(
  'a crash or disk error during or just after the lease migration loses no lease and leaks no block',
  { timeout: hangMs },
  async () => {
    const migration = checkpoints.findIndex(({ blockBytes }) => blockBytes > 0);
    const [from, to] = [checkpoints[migration - 1]!.calls, checkpoints[migration + 1]!.calls];
    const random = new SeededRandom(seed);
    const outcomes = await each(to - from, 30, (number) => {
      const [call, when, loss] = [from + number, random.pick(moments), random.pick(losses)];
      const code = random.pick(['EIO', 'ENOSPC'] as const);
      return [
        { name: `call ${call}, ${when}, ${loss}`, run: () => crash(seed + call, { call, when, loss }) },
        {
          name: `call ${call}, ${code}, then ${loss}`,
          run: () => fault(seed + call, call, { kind: 'error', code }, loss),
        },
      ];
    });
    expect(outcomes.get('died')).toBeGreaterThan(0);
  },
);

test(
  'a crash at any disk call loses no acknowledged entry and leaves no partial state',
  { timeout: hangMs },
  async () => {
    const leftovers = all ? [1, 2] : [1];
    const outcomes = await each(calls, 150, (call) =>
      moments.flatMap((when) =>
        losses.flatMap((loss) =>
          leftovers.map((leftover) => ({
            name: `call ${call}, ${when}, ${loss}, ${leftover}`,
            run: () => crash(seed + call * 7 + leftover, { call, when, loss }),
          })),
        ),
      ),
    );
    expect([...outcomes.keys()]).toEqual(['died']);
  },
);

test('a second crash during recovery loses no acknowledged entry', { timeout: hangMs }, async () => {
  const random = new SeededRandom(seed + 1);
  await each(all ? calls * 2 : calls, 100, (number) => {
    const [when, then] = [moments[random.nextInt(3)] as Moment, moments[random.nextInt(3)] as Moment];
    const [loss, lost] = [losses[random.nextInt(2)] as Loss, losses[random.nextInt(2)] as Loss];
    const first = { call: 1 + (number % calls), when, loss };
    const second = { call: 1 + random.nextInt(40), when: then, loss: lost };
    const run = (): Promise<Ending> => crash(seed + number, first, second);
    return [{ name: JSON.stringify([first, second]), run }];
  });
});

test(
  'after EIO or ENOSPC, a member continues or stops with a documented error, and loses no acknowledged entry',
  { timeout: hangMs },
  async () => {
    const outcomes = await each(calls, 100, (call) =>
      (['EIO', 'ENOSPC'] as const).flatMap((code) =>
        losses.map((loss) => ({
          name: `call ${call}, ${code}, then ${loss}`,
          run: () => fault(seed + call, call, { kind: 'error', code }, loss),
        })),
      ),
    );
    expect(outcomes.get('stopped')).toBeGreaterThan(10);
  },
);

test(
  'a disk read with a flipped bit or too few bytes causes an error or has no effect',
  { timeout: hangMs },
  async () => {
    await each(calls, 60, (call) =>
      (['flip', 'short'] as const).map((kind) => ({
        name: `call ${call}, ${kind}`,
        run: () => fault(seed + call, call, { kind }, 'process'),
      })),
    );
  },
);

test(
  'a disk fault while reading an old revision causes an error, and corrupts no later read',
  { timeout: hangMs },
  async () => {
    const hardware = new Hardware(order, seed);
    const promised = new Promised();
    await live(hardware, promised);
    const strikes: readonly DiskStrike[] = [
      ...(['EIO', 'ENOSPC'] as const).map((code) => ({ kind: 'error' as const, code })),
      ...(['flip', 'short'] as const).map((kind) => ({ kind })),
    ];
    const seen = { stopped: 0, recovered: 0 };
    for (let call = 1, last = 1; call <= last; call++) {
      for (const strike of strikes) {
        // A new process has no indexes.
        hardware.strike('process');
        const life = hardware.boot();
        const member = await new Member(life, recording, promised).open();
        await life.drain();
        const before = hardware.calls;
        hardware.strikeAt(call, strike);
        await member.readPast().catch((cause: unknown) => {
          if (cause instanceof CoterieError && member.failures.length > 0) return;
          throw new Error(`COTERIE_FAULTS_SEED=${seed}, call ${call}, ${JSON.stringify(strike)}`, { cause });
        });
        if (member.failedReads > 0) seen[member.failures.length > 0 ? 'stopped' : 'recovered']++;
        last = Math.max(last, hardware.calls - before);
      }
    }
    expect(Math.min(seen.stopped, seen.recovered)).toBeGreaterThan(10);
  },
);

test(
  'a disk operation that stalls until all others have finished loses no acknowledged entry',
  { timeout: hangMs },
  async () => {
    await each(completions, 60, (completion) => [
      {
        name: `completion ${completion} stalls`,
        run: async () => {
          const hardware = new Hardware(order, seed + completion);
          const promised = new Promised();
          hardware.stall(completion);
          const ending = await live(hardware, promised);
          hardware.strike('power');
          await goesOn(hardware, promised);
          return ending;
        },
      },
    ]);
  },
);
