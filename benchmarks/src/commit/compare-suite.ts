import { cells, groupsOf, supports, withClients, type ClusterCell } from '../cluster/cases.js';
import { measureRound, rowsOfRounds, type CellRound } from '../cluster/measure-round.js';
import { installOtherBuild } from '../method/other-build.js';
import { marginText } from '../method/stability.js';
import { labelOf } from '../report/tables.js';
import { median, type Row } from '../row.js';
import type { Suite, SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import { coterie, coterieRemote, onOtherBuild } from '../systems/coterie.js';
import { sharedPeerSystem } from '../systems/one-host.js';
import type { System } from '../systems/system.js';

const systems = [coterie, coterieRemote, sharedPeerSystem('host'), sharedPeerSystem('worker')];

const figures: Readonly<Record<string, (row: Row) => number | undefined>> = {
  p50: (row) => row.p50Us,
  p99: (row) => row.p99Us,
  'CPU/op': (row) => row.cpuUsPerOp,
  memory: (row) => row.rssMiB,
};

/** Two builds in the cases of `cluster`, with the ratios of latency, CPU time and memory too. */
export const compareSuite: Suite = {
  summary: "this build's figures divided by those of the release or checkout in --against, or of itself",
  cases: [...new Set(cells.map((cell) => cell.case))],
  systems: systems.map(({ name }) => name),
  async run(options) {
    const { against, repeat, systems: named = new Set([coterie.name]) } = options;
    const build = against === undefined ? undefined : await installOtherBuild(against, options.folder);
    const rows: Row[] = [];
    const lines = [['case', 'system', 'ops/s', ...Object.keys(figures), 'errors']];
    try {
      for (const own of systems.filter(({ name }) => named.has(name)))
        for await (const { cell, rounds } of measureCells(own, onOtherBuild(own, build), options)) {
          const pairs = rounds.map((round) => rowsOfRounds([round]));
          const errors = pairs.flat().reduce((sum, row) => sum + row.errors, 0);
          const rate = rowsOfRounds(rounds)[0]!.ratios![0]!;
          const columns = Object.values(figures).map((of) => ratios(pairs, of));
          rows.push(...pairs.flat());
          lines.push([labelOf(cell), own.name, rate.value.toFixed(2) + marginText(rate), ...columns, `${errors}`]);
        }
    } finally {
      // A run takes up to an hour, so a failed round must not discard the finished ones.
      if (rows.length > 0) options.print(table(lines));
    }
    return { method: 'turns', repeat, against, rows };
  },
};

async function* measureCells(
  own: System,
  other: System,
  options: SuiteOptions,
): AsyncGenerator<{ cell: ClusterCell; rounds: CellRound[] }> {
  const { cases, clients } = options;
  // A shared peer has only the one-host cases.
  const wanted = cases ?? new Set([own.members === 1 ? 'host-put' : 'put']);
  const named = cells.filter((cell) => wanted.has(cell.case) && supports(own.name, cell));
  for (const group of groupsOf(clients === undefined ? named : withClients(named, clients))) {
    const results = group.map((cell) => ({ cell, rounds: [] as CellRound[] }));
    try {
      for (let n = 0; n < options.repeat; n++) {
        let at = 0;
        for await (const round of measureRound(group, () => [own, other], options)) results[at++]!.rounds.push(round);
      }
    } finally {
      yield* results.filter(({ rounds }) => rounds.length > 0);
    }
  }
}

/** The median, and the lowest and the highest. @param pairs this build's row and the other's, for each round */
function ratios(pairs: readonly (readonly Row[])[], of: (row: Row) => number | undefined): string {
  const all = pairs.map(([own, other]) => (of(own!) ?? NaN) / (of(other!) ?? NaN));
  return `${median(all).toFixed(2)} (${Math.min(...all).toFixed(2)}-${Math.max(...all).toFixed(2)})`;
}
