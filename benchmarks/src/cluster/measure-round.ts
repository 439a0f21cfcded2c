// One round of the cells that share a cluster: all systems run side by side, and alternate in each cell.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { begin, progressOf, toRow } from '../commit/measure-row.js';
import type { Delays } from '../delays/delays.js';
import { digested } from '../load/digested.js';
import type { Workload } from '../load/worker-messages.js';
import { alternate, naming, type Contender, type Phase } from '../method/alternation.js';
import { ownName } from '../method/other-build.js';
import { countsFor, isRough, planOf } from '../method/plan.js';
import { verdictOf } from '../method/stability.js';
import { runTogether, totalOf, type TurnResult } from '../method/turn-limit.js';
import { whole } from '../report/tables.js';
import { medianRow, type Row } from '../row.js';
import type { SuiteOptions } from '../suite.js';
import { coterie, coterieBudget, coterieGo } from '../systems/coterie.js';
import { etcdGo } from '../systems/etcd.js';
import { cpuMicrosOf } from '../systems/server-process.js';
import type { RunningSystem, System, SystemMark } from '../systems/system.js';
import type { ClusterCell } from './cases.js';

/** One cell in one round. The rate and the time of its `figures` include the suspensions: use `rowsOfRounds`. */
export type CellRound = Phase<Row>;

type Started = ReadonlyMap<System, RunningSystem>;

/** A store checkpoints after 200,000 puts. The rest, and the puts of the warm-up, give that checkpoint time to end. */
const putsPerCheckpoint = 220_000;
/** An idle store starts a checkpoint in the fourth second after its last write. */
const idleCheckpointMs = 4_200;
/** Sampling every millisecond would measurably slow the puts. */
const stallsEveryMs = 10;
const readOnly: readonly (Workload | undefined)[] = ['get', 'get-lease', 'get-serializable', 'range', 'range-random'];

/** Yields a result per cell. @throws Error that names the system which failed */
export async function* measureRound(
  group: readonly ClusterCell[],
  systemsOf: (cell: ClusterCell) => readonly System[],
  options: SuiteOptions,
  delays?: Delays,
): AsyncGenerator<CellRound> {
  const folder = fs.mkdtempSync(path.join(options.folder, 'case-'));
  const started = new Map<System, RunningSystem>();
  try {
    // A budget needs etcd's memory, so it starts last.
    const all = [...new Set(group.flatMap(systemsOf))].sort((a, b) => Number(hasBudget(a)) - Number(hasBudget(b)));
    for (const system of all) {
      await naming(system.name, start(system, started, group[0]!, { ...options, folder }, delays));
    }
    for (const [i, cell] of group.entries()) {
      yield await measureCell(
        isRough(options) ? shortened(cell) : cell,
        group[i - 1],
        systemsOf(cell),
        started,
        options,
      );
    }
  } finally {
    await Promise.all([...started.values()].map((running) => running.close()));
    fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 });
  }
}

/** A row per system. Its rate and ratios cover all turns, and its other figures are merged as by `medianRow`. */
export function rowsOfRounds(rounds: readonly CellRound[]): Row[] {
  return [...rounds[0]!.keys()].map((system) => {
    const ofRounds = rounds.map((round): Row => {
      const { figures, turns } = round.get(system)!;
      return { ...figures, seconds: totalOf(turns).ms / 1_000, opsPerSec: verdictOf([round], system).opsPerSec };
    });
    return { ...medianRow(ofRounds), ...verdictOf(rounds, system) };
  });
}

const hasBudget = ({ name }: System): boolean => ownName(name) === coterieBudget.name;

/** Adds the system to `started` before it loads the keys, so that it is closed if that fails. */
async function start(
  system: System,
  started: Map<System, RunningSystem>,
  { members, keys, later }: ClusterCell,
  { folder: parent, signal, print }: SuiteOptions,
  delays: Delays | undefined,
): Promise<void> {
  console.error(`starting ${system.name} with ${whole(keys)} keys`);
  const folder = path.join(parent, system.name);
  fs.mkdirSync(folder);
  const memoryBytes = hasBudget(system) ? await etcdBytes(started, print) : undefined;
  const settings = { leaseReads: true, autoCompact: later === undefined, memoryBytes, delays };
  const running = await system.start({ folder, signal, members, ...settings });
  started.set(system, running);
  const [loader] = await running.loaders();
  await loader!.call({ type: 'fill', fill: { keys, valueBytes: 256 } });
}

/** The largest RSS of an etcd member that has loaded the keys. */
async function etcdBytes(started: Started, print: SuiteOptions['print']): Promise<number> {
  const mib = Math.round(((await started.get(etcdGo)?.mark())?.rssBytes ?? 0) / 2 ** 20);
  if (mib === 0) throw new Error("etcd's memory was not measured");
  print(`memoryBytes: ${mib} MiB`);
  return mib * 2 ** 20;
}

/** A row that only shows that its case works gets a hundredth of the history. */
function shortened(cell: ClusterCell): ClusterCell {
  const { later } = cell;
  return { ...cell, later: later && { overwrites: later.overwrites / 100, unrelated: later.unrelated / 100 } };
}

/** @param previous the cell that the same clusters ran before, unless they are new */
async function measureCell(
  cell: ClusterCell,
  previous: ClusterCell | undefined,
  systems: readonly System[],
  started: Started,
  options: SuiteOptions,
): Promise<CellRound> {
  const contenders: Prepared[] = [];
  for (const system of systems) contenders.push(await naming(system.name, prepare(system, started.get(system)!, cell)));
  const written = previous === undefined || !readOnly.includes(previous.workload);
  if (written && !isRough(options)) await settle([...started.values()], options.signal);
  const { serial, warmUp } = countsFor(cell.clients);
  const plan = planOf({ warmUp, serial: previous === undefined ? serial : 0, ...cell }, options);
  const { cold, warm } = await alternate(contenders, plan, options.signal);
  for (const contender of contenders) await naming(contender.name, contender.unload());
  return (warm ?? cold)!;
}

interface Prepared extends Contender<Row> {
  unload(): Promise<unknown>;
}

async function prepare(system: System, running: RunningSystem, cell: ClusterCell): Promise<Prepared> {
  const all = await running.loaders();
  const loaders = cell.spread === true ? all : all.slice(0, 1);
  await begin(loaders, cell, true);
  const name = ownName(system.name);
  // The gateway would need minutes for so many puts.
  const needsCheckpoint = cell.checkpoint === true && name.startsWith(coterie.name) && name !== coterieGo.name;
  // Only `costTable` reports stalls.
  const stalls = cell.case === 'put' && name === coterie.name ? { stallsEveryMs } : {};
  let last: SystemMark | undefined;
  return {
    name: system.name,
    processes: running.processes,
    operationsMin: needsCheckpoint ? putsPerCheckpoint : undefined,
    run: (turn) =>
      runTogether(loaders, turn, (loader, limit) => loader.call<TurnResult>({ type: 'run', limit, ...stalls })),
    async mark() {
      const before = last;
      last = await running.mark();
      return toRow(system, cell, loaders.length, before ?? last, last);
    },
    unload: () => Promise.all(loaders.map((loader) => loader.call({ type: 'unload' }))),
  };
}

/** Waits until the checkpoints and compactions that earlier writes have caused are over. */
async function settle(systems: readonly RunningSystem[], signal: AbortSignal): Promise<void> {
  // Outside Linux, only Node processes report their CPU time.
  const spentBy = async (running: RunningSystem): Promise<number[]> =>
    process.platform === 'linux'
      ? running.processes.map((child) => cpuMicrosOf(child) ?? 0)
      : (await progressOf(await (running.members?.() ?? running.loaders()))).map(({ cpuMicros }) => cpuMicros);
  await sleep(idleCheckpointMs, undefined, { signal });
  await digested(async () => (await Promise.all(systems.map(spentBy))).flat(), signal, 1);
}
