import { ContentSum } from '../memory/content-sum.js';
import { checkRecord } from '../memory/record-codec.js';
import type { StoreView } from '../types.js';

/** A hash of a store's contents at a revision. */
export interface ContentHash {
  readonly revision: number;
  readonly hash: string;
  readonly keys: number;
}

/**
 * Sums the checksums of all records, so the result is independent of their order and history. Verifies each record,
 * also those in memory. Closes the view.
 *
 * @throws CoterieError ERR_CORRUPT
 */
export async function contentHash(view: StoreView, pageBytes: number): Promise<ContentHash> {
  const sum = new ContentSum();
  try {
    for await (const page of view.scan({ range: { start: '' }, reverse: false, pageBytes })) {
      for (const { key, record } of page) {
        checkRecord(key, record);
        sum.add(record.crc32c);
      }
    }
  } finally {
    await view.close();
  }
  return { revision: view.revision, hash: sum.sum.toString(16).padStart(12, '0'), keys: sum.keys };
}
