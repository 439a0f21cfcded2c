import { createHash } from 'node:crypto';
import { MiB } from './workload.js';

/** Data that is several times the smallest memory budget. */
export interface Load {
  readonly keys: number;
  readonly valueBytes: number;
  readonly callers: number;
  readonly ttlMs?: number;
}

export const loads: Readonly<Record<string, Load>> = {
  records: { keys: 200_000, valueBytes: 1_000, callers: 64 },
  pages: { keys: 2_000, valueBytes: 100_000, callers: 16 },
  sessions: { keys: 1_500_000, valueBytes: 200, callers: 128, ttlMs: 86_400_000 },
};

export const prefix = 'visitor/';

/** Spread over the key space, as session ids are. */
export const keyOf = (n: number): string => prefix + createHash('md5').update(String(n)).digest('hex');

/** The number of keys in one range read. */
export const rangeKeys = ({ valueBytes }: Load): number => Math.min(100, Math.ceil(MiB / 4 / valueBytes));

/** The number of keys in one burst of writes, and in one large delete. */
export const bulkKeys = ({ keys, valueBytes }: Load): number =>
  Math.min(keys / 2, 9_000, Math.floor((48 * MiB) / valueBytes));
