import { execFileSync } from 'node:child_process';
import { measureRow, type Pace } from '../commit/measure-row.js';
import { canDelaySyncs, describeDelays, type Delays } from '../delays/delays.js';
import { measureDiskSync } from '../disk-sync.js';
import { labelOf, textTables, whole } from '../report/tables.js';
import { medianRow, type Row } from '../row.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { coterie, coterieBudget, coterieGo, coterieRemote, coterieWorkers } from '../systems/coterie.js';
import { etcdGo, etcdVersion } from '../systems/etcd.js';
import { floor } from '../systems/floor.js';
import { oneRedis, sharedPeerSystem } from '../systems/one-host.js';
import { withRunningCluster } from '../systems/running-cluster.js';
import type { RunningSystem, System } from '../systems/system.js';
import { cells, groupsOf, networkCells, supports, withClients, type ClusterCell } from './cases.js';

const seconds = { short: 1.5, overview: 3, quick: 0.5 };
const warmUpMs = 500;
/** The first row on a new cluster waits longer, while the store absorbs the initial keys and V8 compiles hot paths. */
const firstWarmUpMs = 4_000;
/** A user's cluster gets a smaller data set. */
const targetKeysMax = 10_000;
/** `connect()` is missing: it would dial the members' proxies, while etcd's client has no delay. */
const delayable = [coterie, coterieBudget, coterieWorkers, coterieGo, etcdGo];

/** Every case, beside etcd with its Go client. */
export const clusterSuite = suiteOf(
  'every operation beside etcd with its Go client, and one host beside Redis; about an hour',
  [
    coterie,
    etcdGo,
    coterieBudget,
    coterieRemote,
    coterieGo,
    floor,
    sharedPeerSystem('host'),
    sharedPeerSystem('worker'),
    oneRedis,
  ],
  cells,
);

/** The main cases only. */
export const overviewSuite = suiteOf(
  'the main cases of cluster, once each; under three minutes',
  [coterie, etcdGo, coterieRemote],
  cells.filter(({ main }) => main),
  seconds.overview,
);

/** Members in different zones, each with its own callers. */
export const networkSuite = suiteOf(
  'put, get and a contended lock from all three members, with round trips and syncs of 2 ms; about five minutes',
  [coterie, etcdGo, coterieWorkers],
  networkCells,
  seconds.short,
  { rttMs: 2, syncMs: 2 },
);

function suiteOf(
  summary: string,
  systems: readonly System[],
  all: readonly ClusterCell[],
  shortSeconds = seconds.short,
  defaultDelays: Delays = { rttMs: 0, syncMs: 0 },
): Suite {
  return {
    summary,
    cases: [...new Set(all.map((cell) => cell.case))],
    systems: systems.map(({ name }) => name),
    async run(options) {
      const { target, print, cases, clients } = options;
      const named = all.filter((cell) => cases?.has(cell.case) ?? true);
      const chosen = clients === undefined ? named : withClients(named, clients);
      const delays = delaysOf(options, defaultDelays);
      const run = new ClusterRun(options, shortSeconds, delays);
      if (target !== undefined) {
        const fewer = chosen.map((cell) => ({ ...cell, keys: Math.min(cell.keys, targetKeysMax) }));
        return withRunningCluster(target, print, (system) =>
          run.measure(
            [system],
            fewer.map((cell) => ({ ...cell, members: system.members })),
          ),
        );
      }
      const skipped: string[] = [];
      const available = systems.filter((system) => {
        if (options.systems?.has(system.name) === false) return false;
        const why = whySkipped(system, options, delays);
        if (why !== undefined) skipped.push(`no ${system.name} rows: ${why}`);
        return why === undefined;
      });
      if (delays !== undefined) print(describeDelays(delays));
      for (const note of skipped) print(note);
      const etcd = available.includes(etcdGo) ? etcdVersion() : undefined;
      const about = { commit: commitId(), etcd, disk: measureDiskSync(options.folder, 500), delays, skipped };
      return { ...about, ...(await run.measure(available, chosen)) };
    },
  };
}

/** @returns undefined if nothing is delayed */
function delaysOf(options: SuiteOptions, defaults: Delays): Delays | undefined {
  const delays = { ...defaults, ...options.delays };
  if (delays.syncMs > 0 && !canDelaySyncs()) {
    throw new Error('delayed syncs need Linux and strace, with permission to trace: install it, or pass --sync-ms 0');
  }
  return delays.rttMs + delays.syncMs > 0 ? delays : undefined;
}

function whySkipped(system: System, { systems }: SuiteOptions, delays: Delays | undefined): string | undefined {
  if (delays !== undefined && !delayable.includes(system)) return 'the delays would not apply to it equally';
  const lacksEtcd = (): boolean => systems?.has(etcdGo.name) === false || etcdGo.unavailable() !== undefined;
  return system === coterieBudget && lacksEtcd() ? 'it needs the rows of etcd-go' : system.unavailable();
}

/** A row that only shows that its case works gets a hundredth of the history. */
function shortened(cell: ClusterCell): ClusterCell {
  const { later } = cell;
  return { ...cell, later: later && { overwrites: later.overwrites / 100, unrelated: later.unrelated / 100 } };
}

function commitId(): string | undefined {
  try {
    const describe = ['describe', '--always', '--dirty', '--exclude=*'];
    return execFileSync('git', describe, { encoding: 'utf8', stdio: 'pipe' }).trim();
  } catch {
    return undefined;
  }
}

class ClusterRun {
  readonly #options: SuiteOptions;
  readonly #shortSeconds: number;
  readonly #delays: Delays | undefined;
  /** The runs of each system and cell. */
  readonly #runs = new Map<string, Row[]>();
  readonly #failures: string[] = [];
  readonly #begun = performance.now();
  #done = 0;
  #total = 0;

  constructor(options: SuiteOptions, shortSeconds: number, delays: Delays | undefined) {
    this.#delays = delays;
    this.#options = options;
    this.#shortSeconds = shortSeconds;
  }

  /** Systems alternate, and each round starts with another one, so that a drift of the machine affects them alike. */
  async measure(systems: readonly System[], chosen: readonly ClusterCell[]) {
    const { repeat, print } = this.#options;
    const groups = groupsOf(chosen);
    this.#total = repeat * systems.flatMap((system) => this.#cellsOf(system, chosen)).length;
    if (this.#total === 0) throw new Error('nothing to measure: no available system supports these cases');
    const rows = (): Row[] => [...this.#runs.values()].map(medianRow);
    try {
      for (let round = 0; round < repeat; round++) {
        for (const group of groups) {
          for (let i = 0; i < systems.length; i++) {
            const system = systems[(round + i) % systems.length]!;
            await this.#measureGroup(system, this.#cellsOf(system, group));
          }
        }
      }
    } finally {
      print(textTables({ rows: rows(), failures: this.#failures }));
    }
    return { repeat, failures: this.#failures, rows: rows() };
  }

  #cellsOf({ name }: System, group: readonly ClusterCell[]): ClusterCell[] {
    // To save time, the gateway runs only the main cases unless it or the cases are named.
    const all = name !== coterieGo.name || (this.#options.systems ?? this.#options.cases) !== undefined;
    return group.filter((cell) => supports(name, cell) && (all || cell.main === true));
  }

  /** A failure, such as a leader change, costs one run of one cell. The remaining cells get a new cluster. */
  async #measureGroup(system: System, remaining: ClusterCell[]): Promise<void> {
    const { signal } = this.#options;
    while (remaining.length > 0) {
      await inFolder(this.#options, async (folder) => {
        let running: RunningSystem | undefined;
        try {
          const { members, keys, later } = remaining[0]!;
          console.error(`starting ${system.name} with ${whole(keys)} keys`);
          const [autoCompact, memoryBytes] = [
            later === undefined,
            system === coterieBudget ? this.#etcdBytes(keys) : undefined,
          ];
          const settings = { leaseReads: true, autoCompact, memoryBytes, delays: this.#delays };
          running = await system.start({ folder, signal, members, ...settings });
          const [loader] = await running.loaders();
          await loader!.call({ type: 'fill', fill: { keys, valueBytes: 256 } });
          for (let first = true; remaining.length > 0; first = false) {
            const cell = remaining[0]!;
            const pace = this.#paceOf(system, cell, first);
            this.#record(await measureRow(system, running, pace.minMs < 1000 ? shortened(cell) : cell, pace, signal));
            remaining.shift();
          }
        } catch (error) {
          signal.throwIfAborted();
          this.#failures.push(`${labelOf(remaining.shift()!)}, ${system.name}: ${(error as Error).message}`);
          this.#progress(`failed: ${this.#failures.at(-1)}`);
        } finally {
          await running?.close();
        }
      });
    }
  }

  /** The largest RSS of an etcd member with so many keys, in the first round. There, etcd runs first. */
  #etcdBytes(keys: number): number {
    const rows = [...this.#runs.values()].map(([first]) => first!);
    const sizes = rows.filter((row) => row.system === etcdGo.name && row.keys === keys).map(({ rssMiB = 0 }) => rssMiB);
    const largest = Math.round(Math.max(0, ...sizes));
    if (largest === 0) throw new Error("etcd's memory was not measured");
    this.#options.print(`memoryBytes: ${largest} MiB`);
    return largest * 2 ** 20;
  }

  #paceOf(system: System, cell: ClusterCell, first: boolean): Pace {
    const { quick, seconds: asked } = this.#options;
    const usual = (system === floor ? undefined : cell.seconds) ?? this.#shortSeconds;
    const ms = 1000 * (asked ?? (quick ? seconds.quick : usual));
    const cold = first && system !== floor;
    const firstMs = cell.warmUpSeconds === undefined ? firstWarmUpMs : 1000 * cell.warmUpSeconds;
    // Very short rows only show that a case works.
    return {
      warmUpMs: ms < 1000 ? Math.min(ms, warmUpMs) : cold ? firstMs : warmUpMs,
      minMs: ms,
      maxMs: ms,
      minCheckpoints: 0,
    };
  }

  #record(row: Row): void {
    const name = `${labelOf(row)}, ${row.system}`;
    this.#runs.set(name, [...(this.#runs.get(name) ?? []), row]);
    this.#progress(`${name}: ${Math.round(row.opsPerSec)} op/s, p50 ${row.p50Us} µs, ${row.errors} errors`);
  }

  #progress(text: string): void {
    const elapsed = Math.round((performance.now() - this.#begun) / 1000);
    this.#options.print(`[${++this.#done}/${this.#total}, ${elapsed} s] ${text}`);
  }
}
