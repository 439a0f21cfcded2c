import { fullBudgetBytes, type StoreSize } from './cases.js';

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
export const soloPeer = ({ dataDir }: ProcessOptions) =>
  ({ name: 'a', dataDir, cluster: { id: 'costs', solo: true }, closeTimeoutMs: 120_000 }) as const;

/** Opens with the budget. Releases without that option have fixed sizes, which match the full budget. */
export async function withBudget<T>(
  { memoryBytes }: ProcessOptions,
  open: (budget: { readonly memoryBytes?: number }) => Promise<T>,
): Promise<T> {
  try {
    return await open({ memoryBytes });
  } catch (error) {
    if (memoryBytes !== fullBudgetBytes || !String(error).includes('memoryBytes')) throw error;
    return open({});
  }
}
