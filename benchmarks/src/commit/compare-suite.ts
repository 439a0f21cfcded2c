import { cells, groupsOf, supports, withClients, type ClusterCell } from '../cluster/cases.js';
import { labelOf } from '../report/tables.js';
import { median, type Row } from '../row.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import { coterie, coterieOf, coterieRemote, coterieRemoteOf } from '../systems/coterie.js';
import { sharedPeerSystem } from '../systems/one-host.js';
import type { RunningSystem, System } from '../systems/system.js';
import { measureRow, settled, type Pace } from './measure-row.js';

const sharedCallers = ['host', 'worker'] as const;
const clientCounts = [1, 64, 1_000];
const put = { case: 'put', members: 3, keys: 100_000, valueBytes: 256 };
/** Rows end by time alone: a cluster that went on after the other would have the cores to itself. */
const paceOf = (warmUpMs: number, ms: number): Pace => ({ warmUpMs, minMs: ms, maxMs: ms, minCheckpoints: 0 });
const paces = { full: paceOf(8_000, 25_000), quick: paceOf(4_000, 10_000) };

/** This build's, and the other's. */
type Pair<T> = readonly [T, T];

const figures: Readonly<Record<string, (row: Row) => number | undefined>> = {
  'ops/s': (row) => row.opsPerSec,
  p50: (row) => row.p50Us,
  p99: (row) => row.p99Us,
  'CPU/op': (row) => row.cpuUsPerOp,
  memory: (row) => row.rssMiB,
};

/** Two builds at the same time on the same cores, so that whatever else the machine does slows both. */
export const compareSuite: Suite = {
  summary: "this build's figures divided by those of the checkout in --against, or of itself; both run at once",
  cases: [...new Set(cells.map((cell) => cell.case))],
  systems: [coterie.name, coterieRemote.name, ...sharedCallers.map((callers) => sharedPeerSystem(callers).name)],
  async run(options) {
    const { against, systems = new Set([coterie.name]) } = options;
    const pairs: Pair<System>[] = [
      [coterie, against === undefined ? coterie : coterieOf(against)],
      [coterieRemote, against === undefined ? coterieRemote : coterieRemoteOf(against)],
      ...sharedCallers.map((callers) => [sharedPeerSystem(callers), sharedPeerSystem(callers, against)] as const),
    ];
    const chosen = pairs.filter(([{ name }]) => systems.has(name));
    const rows: Row[] = [];
    const lines = [['case', 'system', ...Object.keys(figures), 'errors']];
    try {
      for (const pair of chosen)
        for await (const { cell, rounds } of measureCells(pair, options)) {
          const errors = rounds.flat().reduce((sum, row) => sum + row.errors, 0);
          const columns = Object.values(figures).map((of) => ratios(rounds, of));
          rows.push(...rounds.flat());
          lines.push([labelOf(cell), pair[0].name, ...columns, `${errors}`]);
        }
    } finally {
      // A run takes up to an hour, so a failed round must not discard the finished ones.
      if (rows.length > 0) options.print(table(lines));
    }
    return { rows };
  },
};

async function* measureCells(
  [own, other]: Pair<System>,
  options: SuiteOptions,
): AsyncGenerator<{ cell: ClusterCell; rounds: Pair<Row>[] }> {
  const { cases, clients } = options;
  const missing = other.unavailable();
  if (missing !== undefined) throw new Error(missing);
  const named = cells.filter((cell) => cases?.has(cell.case) && supports(own.name, cell));
  const chosen = clients === undefined ? named : withClients(named, clients);
  const groups = cases ? groupsOf(chosen) : (clients ?? clientCounts).map((clients) => [{ ...put, clients }]);
  const pair = [own, { ...other, name: own.name.replace('coterie', 'other') }] as const;
  for (const group of groups) {
    const rounds: Pair<Row>[][] = [];
    try {
      for (let n = 0; n < options.repeat; n++) rounds.push(await measureRound(pair, group, options));
    } finally {
      if (rounds.length > 0) yield* group.map((cell, at) => ({ cell, rounds: rounds.map((round) => round[at]!) }));
    }
  }
}

/** The median, and the lowest and the highest. */
function ratios(rounds: readonly Pair<Row>[], of: (row: Row) => number | undefined): string {
  const all = rounds.map(([own, other]) => (of(own) ?? NaN) / (of(other) ?? NaN));
  return `${median(all).toFixed(2)} (${Math.min(...all).toFixed(2)}-${Math.max(...all).toFixed(2)})`;
}

/** Measures cells that share a cluster. */
function measureRound(systems: Pair<System>, group: ClusterCell[], options: SuiteOptions): Promise<Pair<Row>[]> {
  const { quick, seconds, signal, cases } = options;
  const pace = seconds === undefined ? (quick ? paces.quick : paces.full) : paceOf(seconds * 400, seconds * 1_000);
  const { members, keys, later } = group[0]!;
  const whileRunning = <T>(system: System, act: (running: RunningSystem) => Promise<T>): Promise<T> =>
    inFolder(options, async (folder) => {
      const asInCluster = cases && { leaseReads: true, autoCompact: later === undefined };
      const running = await system.start({ folder, signal, members, ...asInCluster });
      try {
        const [loader] = await running.loaders();
        if (cases) await loader!.call({ type: 'fill', fill: { keys, valueBytes: 256 } });
        return await act(running);
      } finally {
        await running.close();
      }
    });
  return whileRunning(systems[0], (first) =>
    whileRunning(systems[1], async (second) => {
      const rows: Pair<Row>[] = [];
      for (const cell of group) {
        // The builds reach a checkpoint at different times, and the rest of one must not count against the next row.
        const members = await Promise.all([first, second].map((each) => each.members?.() ?? each.loaders()));
        await settled(members.flat(), signal, 1);
        const own = measureRow(systems[0], first, cell, pace, signal);
        rows.push(await Promise.all([own, measureRow(systems[1], second, cell, pace, signal)]));
      }
      return rows;
    }),
  );
}
