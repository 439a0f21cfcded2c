import { setTimeout as sleep } from 'node:timers/promises';
import { median, type Row } from '../row.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import { coterie, coterieOf } from '../systems/coterie.js';
import type { RunningSystem, System } from '../systems/system.js';
import { measureRow, type Pace } from './measure-row.js';

const clientCounts = [1, 64, 1_000];
const load = { case: 'put', keys: 100_000, valueBytes: 256 };
/** Rows end by time alone: a cluster that went on after the other would have the cores to itself. */
const paceOf = (warmUpMs: number, ms: number): Pace => ({ warmUpMs, minMs: ms, maxMs: ms, minCheckpoints: 0 });
const paces = { full: paceOf(8_000, 25_000), quick: paceOf(4_000, 10_000) };
const restMs = 500;

interface Round {
  readonly own: Row;
  readonly other: Row;
}

const figures: Readonly<Record<string, (row: Row) => number | undefined>> = {
  'puts/s': (row) => row.opsPerSec,
  p50: (row) => row.p50Us,
  p99: (row) => row.p99Us,
  'CPU/put': (row) => row.cpuUsPerOp,
  memory: (row) => row.rssMiB,
};

/** Two builds at the same time on the same cores, so that whatever else the machine does slows both. */
export const compareSuite: Suite = {
  summary: 'puts of this build divided by those of the checkout in --against, or of itself; both run at once',
  cases: [],
  systems: [],
  async run(options) {
    const other = { ...(options.against === undefined ? coterie : coterieOf(options.against)), name: 'other' };
    const missing = other.unavailable();
    if (missing !== undefined) throw new Error(missing);
    const rows: Row[] = [];
    const lines = [['clients', ...Object.keys(figures), 'errors']];
    for (const clients of options.clients ?? clientCounts) {
      const rounds: Round[] = [];
      for (let n = 0; n < options.repeat; n++) rounds.push(await measureRound(other, clients, options));
      const measured = rounds.flatMap((round) => [round.own, round.other]);
      const errors = measured.reduce((sum, row) => sum + row.errors, 0);
      rows.push(...measured);
      lines.push([`${clients}`, ...Object.values(figures).map((of) => ratios(rounds, of)), `${errors}`]);
    }
    options.print(table(lines));
    return { rows };
  },
};

/** The median, and the lowest and the highest. */
function ratios(rounds: readonly Round[], of: (row: Row) => number | undefined): string {
  const all = rounds.map(({ own, other }) => (of(own) ?? NaN) / (of(other) ?? NaN));
  return `${median(all).toFixed(2)} (${Math.min(...all).toFixed(2)}-${Math.max(...all).toFixed(2)})`;
}

function measureRound(system: System, clients: number, options: SuiteOptions): Promise<Round> {
  const { quick, signal } = options;
  const [cell, pace] = [{ ...load, clients }, quick ? paces.quick : paces.full];
  return whileRunning(coterie, options, (first) =>
    whileRunning(system, options, async (second) => {
      await Promise.all([first.loaders(), second.loaders()]);
      await sleep(restMs, undefined, { signal });
      const [own, other] = await Promise.all([
        measureRow(coterie, first, cell, pace, signal),
        measureRow(system, second, cell, pace, signal),
      ]);
      return { own, other };
    }),
  );
}

function whileRunning<T>(
  system: System,
  options: SuiteOptions,
  act: (running: RunningSystem) => Promise<T>,
): Promise<T> {
  return inFolder(options, async (folder) => {
    const running = await system.start({ folder, signal: options.signal });
    try {
      return await act(running);
    } finally {
      await running.close();
    }
  });
}
