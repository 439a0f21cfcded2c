import type { StoreSize } from './cases.js';

/** What every process of the suite is started with. */
export interface ProcessOptions extends StoreSize {
  /** @see Build.dist */
  readonly dist: string;
  readonly dataDir: string;
}

/** Imports one of the package's entries from the measured build. */
export const importEntry = <T>({ dist }: ProcessOptions, entry: string): Promise<T> =>
  import(`${dist}${entry}.js`) as Promise<T>;

/** The options of the only member. */
export const soloPeer = ({ dataDir, memoryBytes }: ProcessOptions) =>
  ({ name: 'a', dataDir, memoryBytes, cluster: { id: 'costs', solo: true }, closeTimeoutMs: 120_000 }) as const;
