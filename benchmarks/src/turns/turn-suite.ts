import type { Worker } from '../load/worker.js';
import { countsFor, planOf } from '../method/plan.js';
import { medianRow, printRows, type Row } from '../row.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { coterie } from '../systems/coterie.js';
import { etcd } from '../systems/etcd.js';
import { redis } from '../systems/redis.js';
import type { SystemOptions } from '../systems/system.js';
import { handovers, type Turn, type TurnKind, type TurnOptions } from './turn.js';

const members = 3;
const waitersDefault = [50] as const;
/** Cases take turns: what the machine does besides hits all of them. */
const rounds = { quick: 3, full: 10 } as const;
const roundMs = 1_000;
const cases = ['commit', 'free', 'handover'] as const;

/** One row to measure. */
interface Cell {
  readonly name: (typeof cases)[number];
  readonly kind: TurnKind;
  /** How many want it at any time. */
  readonly clients: number;
}

/** What turns are taken at, in processes of its own. */
interface TurnSystem {
  readonly name: string;
  unavailable(): string | undefined;
  start(options: SystemOptions): Promise<{ loaders(): Promise<readonly Worker[]>; close(): Promise<void> }>;
}

/** Locks, beside those of etcd3 on etcd and of redlock on Redis. */
export const lockSuite = turnSuite('lock', 'locks: one client, and hand-overs among many', [coterie, etcd, redis]);

/** Elections, beside those of etcd3 on etcd. */
export const electionSuite = turnSuite('election', 'leaderships: one client, and hand-overs among many', [
  coterie,
  etcd,
]);

/** How long it takes to have what one has at a time, and until the next one has it, measured in commits of coterie. */
function turnSuite(kind: TurnKind, summary: string, systems: readonly TurnSystem[]): Suite {
  return {
    summary,
    cases,
    systems: systems.map(({ name }) => name),
    async run(options) {
      const there = systems.filter((system) => isThere(system, options));
      const found = new Map<string, Row[]>();
      for (let i = 0; i < options.repeat; i++) {
        for (const system of there) {
          for (const row of await measure(kind, system, options)) {
            const name = `${row.case} ${row.clients} ${row.system}`;
            found.set(name, [...(found.get(name) ?? []), row]);
          }
        }
      }
      const rows = inCommits([...found.values()].map(medianRow));
      options.print(printRows(rows));
      return { rows };
    },
  };
}

function isThere(system: TurnSystem, { systems, print }: SuiteOptions): boolean {
  if (systems?.has(system.name) === false) return false;
  const why = system.unavailable();
  if (why !== undefined) print(`no ${system.name} rows: ${why}`);
  return why === undefined;
}

/** All cases on one start of a system. */
function measure(kind: TurnKind, system: TurnSystem, options: SuiteOptions): Promise<readonly Row[]> {
  const { quick, cases: wanted, clients, signal } = options;
  return inFolder(options, async (folder) => {
    const running = await system.start({ folder, signal });
    try {
      const workers = await running.loaders();
      const all: readonly Cell[] = [
        ...(system.name === coterie.name ? [{ name: 'commit', kind: 'commit', clients: 1 } as const] : []),
        { name: 'free', kind, clients: 1 },
        ...(clients ?? waitersDefault).map((waiters) => ({ name: 'handover', kind, clients: waiters }) as const),
      ];
      const cells = all
        .filter(({ name }) => wanted?.has(name) !== false)
        .map((cell) => ({ cell, times: [] as number[] }));
      const count = quick ? rounds.quick : rounds.full;
      await warmUp(workers[0]!, kind, options);
      // The first round warms the code that only waiters run.
      for (let round = 0; round <= count; round++) {
        for (const { cell, times } of cells) {
          const turns = await take(cell.clients === 1 ? workers.slice(0, 1) : workers, cell);
          signal.throwIfAborted();
          if (round === 0) continue;
          times.push(...(cell.name === 'handover' ? handovers(turns) : turns.map(({ asked, back }) => back - asked)));
        }
      }
      return cells.map(({ cell, times }) => toRow(cell, system.name, times, count * roundMs));
    } finally {
      await running.close();
    }
  });
}

/** By count, so that a slow system is as warm as a fast one. Acquiring and releasing are two calls. */
async function warmUp(worker: Worker, kind: TurnKind, options: SuiteOptions): Promise<void> {
  const plan = planOf(countsFor(1), options);
  for (let calls = 0, ms = 0; calls < plan.warmUp && ms < plan.countedMsMax; ms += roundMs) {
    options.signal.throwIfAborted();
    calls += 2 * (await take([worker], { name: 'free', kind, clients: 1 })).length;
  }
}

async function take(workers: readonly Worker[], cell: Cell): Promise<readonly Turn[]> {
  const upTo = (i: number): number => Math.floor((cell.clients * i) / workers.length);
  const turns = await Promise.all(
    workers.map((worker, i) => {
      const share: TurnOptions = { ...cell, clients: upTo(i + 1) - upTo(i), ms: roundMs };
      return worker.call<readonly Turn[]>({ type: 'turns', turns: share });
    }),
  );
  return turns.flat();
}

function toRow({ name, clients }: Cell, system: string, times: readonly number[], ms: number): Row {
  const sorted = [...times].sort((a, b) => a - b);
  const at = (share: number): number => sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0;
  const seconds = ms / 1000;
  return {
    case: name,
    system,
    clients,
    members,
    valueBytes: 0,
    keys: 1,
    seconds,
    opsPerSec: times.length / seconds,
    p50Us: at(0.5),
    p99Us: at(0.99),
    p999Us: at(0.999),
    maxUs: at(1),
    errors: 0,
  };
}

/** With the medians in commits of coterie, where that was measured. */
function inCommits(rows: readonly Row[]): readonly Row[] {
  const commit = rows.find((row) => row.case === 'commit');
  return commit === undefined ? rows : rows.map((row) => ({ ...row, commits: row.p50Us / commit.p50Us }));
}
