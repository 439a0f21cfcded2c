import { checkpointKey } from '../memory/stored-keys.js';
import type { SyncedBatches } from '../ordered/synced-batches.js';
import { StoredPages } from '../pages/stored-pages.js';
import { type CheckpointRecord, encodeCheckpoint, type StoredCheckpoint } from './checkpoint-record.js';

/** Completes a store that was built from a snapshot or a backup. It exists only once its record is written. */
export async function writeFirstCheckpoint(
  batches: SyncedBatches,
  { state, history }: CheckpointRecord,
): Promise<StoredCheckpoint> {
  const { recorded, stored } = await new StoredPages().save(state, (key, bytes) => batches.put(key, bytes));
  await batches.flush();
  await batches.put(checkpointKey, encodeCheckpoint({ state: recorded, history }));
  await batches.flush();
  return { state, history, pages: stored };
}
