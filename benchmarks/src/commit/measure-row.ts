import { setTimeout as sleep } from 'node:timers/promises';
import { digested } from '../load/digested.js';
import { clearProgress, showProgress } from '../load/show-progress.js';
import type { LoadOptions, Mark, Progress } from '../load/worker-messages.js';
import type { Worker } from '../load/worker.js';
import { shareOf } from '../method/turn-limit.js';
import { sumOfCodes, type Row } from '../row.js';
import type { RunningSystem, System, SystemMark } from '../systems/system.js';

/** One row to measure. */
export interface Cell extends LoadOptions {
  readonly case: string;
  /** The cluster's size, if it is not the system's default. */
  readonly members?: number;
  /** Clients in every process that can carry them, instead of the first one. */
  readonly spread?: boolean;
  /** Derivations of passwords on the leader meanwhile. */
  readonly burn?: number;
}

/** How long a row takes. */
export interface Pace {
  readonly warmUpMs: number;
  readonly minMs: number;
  /** Checkpoints that every member is to make in a row, within `maxMs`. */
  readonly minCheckpoints: number;
  readonly maxMs: number;
}

const progressEveryMs = 500;
const stallsEveryMs = 1;

/** Measures a row under continuous load. `cluster/measure-round.ts` measures in turns instead. */
export async function measureRow(
  system: System,
  running: RunningSystem,
  cell: Cell,
  pace: Pace,
  signal: AbortSignal,
): Promise<Row> {
  const all = await running.loaders();
  const loaders = cell.spread === true ? all : all.slice(0, 1);
  const members = (await running.members?.()) ?? all;
  await members[0]!.call({ type: 'stalls', everyMs: stallsEveryMs });
  await begin(loaders, cell);
  if (cell.burn !== undefined) await all[0]!.call({ type: 'burn', jobs: cell.burn });
  await sleep(pace.warmUpMs, undefined, { signal });
  const before = await running.mark();
  const note = await untilDone(members, loaders, before, pace, signal);
  const after = await running.mark();
  if (cell.burn !== undefined) await all[0]!.call({ type: 'relax' });
  // A call's timeout is longer than most rows, so a call that hangs fails only now.
  const late = await Promise.all(loaders.map((worker) => worker.call<Mark['errors'] | null>({ type: 'unload' })));
  const marks = after.loaders.map((mark, i) => ({ ...mark, errors: sumOfCodes([mark.errors, late[i] ?? {}]) }));
  return toRow(system, cell, loaders.length, before, { ...after, loaders: marks }, note);
}

/** Waits until a system has digested what was filled in. */
export async function settled(workers: readonly Worker[], signal: AbortSignal): Promise<void> {
  await digested(async () => (await progressOf(workers)).map(({ cpuMicros }) => cpuMicros), signal);
}

/** How far each process is since its last mark. */
export function progressOf(workers: readonly Worker[]): Promise<Progress[]> {
  return Promise.all(workers.map((worker) => worker.call<Progress>({ type: 'progress' })));
}

/** Divides the clients of a cell among the processes. */
export async function begin(loaders: readonly Worker[], cell: Cell, inTurns = false): Promise<void> {
  const { workload, watchers, later, keys, valueBytes, perSecond } = cell;
  await Promise.all(
    loaders.map((worker, i) => {
      const clients = shareOf(cell.clients, loaders.length, i);
      const rate = perSecond === undefined ? {} : { perSecond: perSecond / loaders.length };
      const load: LoadOptions = { workload, watchers, later, clients, keys, valueBytes, inTurns, ...rate };
      return worker.call({ type: 'load', load });
    }),
  );
}

/** @returns what is to be said of a row that ends before its checkpoints */
async function untilDone(
  members: readonly Worker[],
  loaders: readonly Worker[],
  { checkpoints }: SystemMark,
  { minMs, minCheckpoints, maxMs }: Pace,
  signal: AbortSignal,
): Promise<string | undefined> {
  const begun = performance.now();
  for (;;) {
    await sleep(Math.min(progressEveryMs, minMs), undefined, { signal });
    const [ofMembers, ofLoaders] = await Promise.all([progressOf(members), progressOf(loaders)]);
    const ms = performance.now() - begun;
    const made = Math.min(...ofMembers.map((one) => one.checkpoints));
    showProgress(ms, ofLoaders, made);
    const enough = checkpoints === undefined || made >= minCheckpoints;
    if ((ms < minMs || !enough) && ms < maxMs) continue;
    clearProgress();
    return enough ? undefined : `${made} of ${minCheckpoints} checkpoints within ${maxMs / 1000} s`;
  }
}

/** The figures between two marks. @param loaded how many of the loaders had clients */
export function toRow(
  system: System,
  cell: Cell,
  loaded: number,
  before: SystemMark,
  after: SystemMark,
  note?: string,
): Row {
  const marks = after.loaders.slice(0, loaded);
  const puts = marks.reduce((sum, mark) => sum + mark.puts, 0);
  const perPut = (n: number): number => n / Math.max(1, puts);
  // Histograms do not cross processes: of clients that are spread the slowest process counts.
  const worst = (of: (mark: Mark) => number): number => Math.max(...marks.map(of));
  const codes = sumOfCodes(marks.map(({ errors }) => errors));
  const { leader, checkpoints, rssBytes, cpuMicros } = after;
  const { walSyncs, levelOps, backlogBytes } = leader.counts;
  return {
    case: cell.case,
    system: system.name,
    clients: cell.clients,
    members: cell.members ?? system.members,
    valueBytes: cell.valueBytes,
    keys: cell.keys,
    seconds: leader.ms / 1000,
    opsPerSec: marks.reduce((sum, mark) => sum + (mark.puts * 1000) / mark.ms, 0),
    ...(cell.perSecond === undefined ? {} : { offeredPerSec: cell.perSecond }),
    ...(cell.watchers === undefined ? {} : { watchers: cell.watchers }),
    p50Us: worst((mark) => mark.p50Us),
    p99Us: worst((mark) => mark.p99Us),
    p999Us: worst((mark) => mark.p999Us),
    maxUs: worst((mark) => mark.maxUs),
    errors: Object.values(codes).reduce((sum, n) => sum + n, 0),
    ...(Object.keys(codes).length === 0 ? {} : { errorCodes: codes }),
    ...(walSyncs === undefined ? {} : { syncs: walSyncs, opsPerSync: puts / Math.max(1, walSyncs) }),
    ...(cpuMicros === undefined ? {} : { cpuUsPerOp: perPut(cpuMicros), leaderCpuUsPerOp: perPut(leader.cpuMicros) }),
    ...(cpuMicros === undefined || leader.loopStallMs === undefined ? {} : { loopStallMs: leader.loopStallMs }),
    ...(levelOps === undefined ? {} : { levelOpsPerOp: perPut(levelOps) }),
    ...(checkpoints === undefined ? {} : { checkpoints }),
    ...(backlogBytes === undefined ? {} : { backlogBytes: backlogBytes - (before.leader.counts.backlogBytes ?? 0) }),
    ...(rssBytes === undefined ? {} : { rssMiB: rssBytes / 2 ** 20 }),
    ...(note === undefined ? {} : { note }),
  };
}
