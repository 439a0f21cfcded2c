import { replicatedLimits } from '@coterie/kv/commands';
import type { Store } from '@coterie/store';
import type { CommandRange } from '../txn/read-set.js';
import { recordOverheadBytes, storedBytes } from '../txn/record.js';

/** From which command on an entry may not read ranges. */
export interface ScanLimit {
  readonly command: number;
  /** The limit, if that command exceeds it by itself and is refused. All others are resent. */
  readonly exceeded?: number;
  /** What the ranges up to that command count for. */
  readonly bytes: number;
}

export const noScanLimit: ScanLimit = { command: Infinity, bytes: 0 };

/** Values that are not compared need not stay in memory, but apply waits while they are read from disk. */
const valueShare = 1 / 8;
/** A range that the entry has read before takes no more memory, only time: for each key, and for compared values. */
export const visitBytes = 256;
const repeatedShare = 1 / 4;

/**
 * Finds the command at which the ranges of an entry exceed `scanBytes`. Later ranges need not be loaded.
 *
 * It measures the state before the entry, in both branches of each transaction, because that is what must be loaded.
 * The result is the same on every member. So the ranges and limits of a `ReadSet` are part of the feature level.
 *
 * @returns undefined if a range must be loaded first
 */
export function findScanLimit(ranges: readonly CommandRange[], store: Pick<Store, 'scan'>): ScanLimit | undefined {
  const { scanBytes } = replicatedLimits;
  const charged = new Map<string, number>();
  let total = 0;
  for (const wanted of ranges) {
    const { range, limit, stopBytes = Infinity, values } = wanted;
    if (total >= scanBytes) return limitAt(wanted);
    const records = store.scan(range, limit, stopBytes);
    if (records === undefined) return undefined;
    let [keyBytes, allBytes] = [0, 0];
    for (const found of records) {
      keyBytes += found.key.length + recordOverheadBytes;
      allBytes += storedBytes(found);
    }
    if (allBytes - records.length * recordOverheadBytes > stopBytes) return limitAt(wanted, wanted.bytes);
    // Otherwise one range always fits, unless its values are compared.
    const bytes = values === 'compared' ? allBytes : Math.min(keyBytes + (allBytes - keyBytes) * valueShare, scanBytes);
    const id = `${range.start}\u0100${range.end ?? '\u0101'}`;
    const before = charged.get(id) ?? 0;
    charged.set(id, Math.max(before, bytes));
    total += Math.max(bytes - before, records.length * visitBytes, values === 'compared' ? bytes * repeatedShare : 0);
    if (total > scanBytes) return limitAt(wanted);
  }
  return { ...noScanLimit, bytes: total };
}

function limitAt({ command, first }: CommandRange, exceeded: number = replicatedLimits.scanBytes): ScanLimit {
  return { command, bytes: replicatedLimits.scanBytes, ...(first ? { exceeded } : {}) };
}
