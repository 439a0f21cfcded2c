import fs from 'node:fs';
import path from 'node:path';
import type { CostOptions } from './costs/options.js';
import type { Delays } from './delays/delays.js';
import type { Row } from './row.js';
import type { Target } from './systems/target.js';

/** What every suite is told. */
export interface SuiteOptions {
  /** Short rows: to see that it runs and roughly where it stands, not to compare. */
  readonly quick: boolean;
  /** How often a row is measured, where a suite takes medians. */
  readonly repeat: number;
  /** Names of the systems to measure; undefined: all that are there. */
  readonly systems: ReadonlySet<string> | undefined;
  /** Names of the cases to measure; undefined: all. */
  readonly cases: ReadonlySet<string> | undefined;
  /** Numbers of clients of the main rows; undefined: those of the suite. */
  readonly clients: readonly number[] | undefined;
  /** For how long a suite that watches a cluster over time does so; undefined: as long as it thinks right. */
  readonly minutes: number | undefined;
  /** The jobs per row of `queue`; undefined: each row's own number. */
  readonly jobs?: number | undefined;
  /** The options of `costs`. */
  readonly costs?: CostOptions | undefined;
  /** A stored release or a built checkout to compare this build with. */
  readonly against?: string | undefined;
  /** A fixed measured time per row, for the suites that alternate in turns. */
  readonly seconds?: number | undefined;
  /** For `overview`, `cluster` and `network`; each replaces the suite's default. */
  readonly delays?: Partial<Delays> | undefined;
  /** A running cluster to measure instead of local ones, for `overview` and `cluster`. */
  readonly target?: Target | undefined;
  /** Where suites put their data: the disk that is measured. A fresh folder, removed at the end. */
  readonly folder: string;
  /** Fires on Ctrl-C. A suite then stops what it started and throws. */
  readonly signal: AbortSignal;
  readonly print: (line: string) => void;
}

/** One benchmark suite. `run` prints its table and gives the same as data for `--json`. */
export interface Suite {
  readonly summary: string;
  /** What `SuiteOptions.cases` may name; empty: the suite has no parts that run alone. */
  readonly cases: readonly string[];
  /** What `SuiteOptions.systems` may name; empty: there is nothing to choose. */
  readonly systems: readonly string[];
  run(options: SuiteOptions): Promise<{ readonly rows: readonly (Row | MicroRow)[] } & object>;
}

/** A row of a suite that measures work within one process, without clients. */
export interface MicroRow {
  readonly case: string;
  readonly system: string;
  readonly opsPerSec: number;
  readonly usPerOp: number;
  /** Relative margin of error, percent. */
  readonly marginPercent?: number;
  readonly note?: string;
}

/** Lets something be measured in a folder of its own, which is removed then. */
export async function inFolder<T>({ folder }: SuiteOptions, act: (own: string) => Promise<T>): Promise<T> {
  const own = fs.mkdtempSync(path.join(folder, 'case-'));
  try {
    return await act(own);
  } finally {
    fs.rmSync(own, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 });
  }
}
