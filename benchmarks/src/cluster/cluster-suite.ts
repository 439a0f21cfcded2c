import { commitId } from '../commit-id.js';
import { canDelaySyncs, describeDelays, type Delays } from '../delays/delays.js';
import { measureDiskSync } from '../disk-sync.js';
import { installOtherBuild, ownName } from '../method/other-build.js';
import { labelOf, textTables, whole } from '../report/tables.js';
import type { Row } from '../row.js';
import type { Suite, SuiteOptions } from '../suite.js';
import { coterie, coterieBudget, coterieGo, coterieRemote, coterieWorkers, onOtherBuild } from '../systems/coterie.js';
import { etcdGo, etcdVersion } from '../systems/etcd.js';
import { floor } from '../systems/floor.js';
import { oneRedis, sharedPeerSystem } from '../systems/one-host.js';
import { redisVersion } from '../systems/redis.js';
import { withRunningCluster } from '../systems/running-cluster.js';
import type { System } from '../systems/system.js';
import { cells, groupsOf, networkCells, supports, withClients, type ClusterCell } from './cases.js';
import { measureRound, rowsOfRounds, type CellRound } from './measure-round.js';

/** A user's cluster gets a smaller data set. */
const targetKeysMax = 10_000;
/** `connect()` is missing: it would dial the members' proxies, while etcd's client has no delay. */
const delayable = [coterie, coterieBudget, coterieWorkers, coterieGo, etcdGo];

/** Every case, beside etcd with its Go client. */
export const clusterSuite = suiteOf(
  'every operation beside etcd with its Go client, and one host beside Redis; about two hours',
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
  'the main cases of cluster, once each; several minutes',
  [coterie, etcdGo, coterieRemote],
  cells.filter(({ main }) => main),
);

/** Members in different zones, each with its own callers. */
export const networkSuite = suiteOf(
  'put, get and a contended lock from all three members, with round trips and syncs of 2 ms; about ten minutes',
  [coterie, etcdGo, coterieWorkers],
  networkCells,
  { rttMs: 2, syncMs: 2 },
);

function suiteOf(
  summary: string,
  systems: readonly System[],
  all: readonly ClusterCell[],
  defaultDelays: Delays = { rttMs: 0, syncMs: 0 },
): Suite {
  return {
    summary,
    cases: [...new Set(all.map((cell) => cell.case))],
    systems: systems.map(({ name }) => name),
    async run(options) {
      const { target, print, cases, clients, against } = options;
      const named = all.filter((cell) => cases?.has(cell.case) ?? true);
      const chosen = clients === undefined ? named : withClients(named, clients);
      const delays = delaysOf(options, defaultDelays);
      const run = new ClusterRun(options, delays);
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
      const redis = available.includes(oneRedis) ? redisVersion() : undefined;
      const about = { commit: commitId(), etcd, redis, disk: measureDiskSync(options.folder, 500), delays, skipped };
      if (against === undefined) return { ...about, ...(await run.measure(available, chosen)) };
      print(`The other build is ${against}.`);
      const build = await installOtherBuild(against, options.folder);
      const both = available.flatMap((system) =>
        system.name.startsWith(coterie.name) ? [system, onOtherBuild(system, build)] : [system],
      );
      return { ...about, against, ...(await run.measure(both, chosen)) };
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

class ClusterRun {
  readonly #options: SuiteOptions;
  readonly #delays: Delays | undefined;
  readonly #rounds = new Map<ClusterCell, CellRound[]>();
  readonly #failures: string[] = [];
  readonly #begun = performance.now();
  #done = 0;
  #total = 0;

  constructor(options: SuiteOptions, delays: Delays | undefined) {
    this.#delays = delays;
    this.#options = options;
  }

  async measure(systems: readonly System[], chosen: readonly ClusterCell[]) {
    const { repeat, print } = this.#options;
    const systemsOf = (cell: ClusterCell): System[] => systems.filter((system) => this.#runs(system, cell));
    const possible = chosen.filter((cell) => systemsOf(cell).length > 0);
    this.#total = repeat * possible.length;
    if (this.#total === 0) throw new Error('nothing to measure: no available system supports these cases');
    const rows = (): Row[] => [...this.#rounds.values()].flatMap(rowsOfRounds);
    try {
      for (let round = 0; round < repeat; round++) {
        for (const group of groupsOf(possible)) await this.#measureGroup(group, systemsOf);
      }
    } finally {
      print(textTables({ rows: rows(), failures: this.#failures }));
    }
    return { method: 'turns', repeat, failures: this.#failures, rows: rows() };
  }

  #runs({ name }: System, cell: ClusterCell): boolean {
    // To save time, the gateway runs only the main cases unless it or the cases are named.
    const all = ownName(name) !== coterieGo.name || (this.#options.systems ?? this.#options.cases) !== undefined;
    return supports(name, cell) && (all || cell.main === true);
  }

  /** A failure, such as a leader change, costs one round of one cell. The remaining cells get new clusters. */
  async #measureGroup(remaining: ClusterCell[], systemsOf: (cell: ClusterCell) => System[]): Promise<void> {
    while (remaining.length > 0) {
      try {
        for await (const round of measureRound([...remaining], systemsOf, this.#options, this.#delays)) {
          this.#record(remaining.shift()!, round);
        }
      } catch (error) {
        this.#options.signal.throwIfAborted();
        const cell = remaining.shift();
        if (cell === undefined) throw error;
        this.#failures.push(`${labelOf(cell)}, ${(error as Error).message}`);
        this.#progress(`failed: ${this.#failures.at(-1)}`);
      }
    }
  }

  #record(cell: ClusterCell, round: CellRound): void {
    this.#rounds.set(cell, [...(this.#rounds.get(cell) ?? []), round]);
    const rows = rowsOfRounds([round]);
    const rates = rows.map(({ system, opsPerSec }) => `${system} ${whole(opsPerSec)}`).join(', ');
    const errors = rows.reduce((sum, row) => sum + row.errors, 0);
    this.#progress(`${labelOf(cell)}: ${rates} op/s, ${rows[0]!.turns} turns, ${errors} errors`);
  }

  #progress(text: string): void {
    const elapsed = Math.round((performance.now() - this.#begun) / 1000);
    this.#options.print(`[${++this.#done}/${this.#total}, ${elapsed} s] ${text}`);
  }
}
