import { pageLimits } from '@coterie/store';

/** To restore after a test whose process runs other files. */
export const usualPages = { ...pageLimits };

/** Limits at which a page has between one and a dozen leases. */
export function smallPages(seed: number): typeof pageLimits {
  const bytes = [48, 100, 160, 256, 400][seed % 5]!;
  return { bytes, objects: 2 + 3 * (seed % 3), garbageBytes: 16 * (seed % 7), leasesAtOnce: 0 };
}
