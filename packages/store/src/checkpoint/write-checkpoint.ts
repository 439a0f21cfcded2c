import { recordLength, recordSlices, type CheckpointRecord, type StoredCheckpoint } from './checkpoint-record.js';
import type { BinaryKey } from '@coterie/kv/commands';
import { noSpaceError } from '@coterie/wal';
import { completion, nextTurn, type Defer } from '../completion.js';
import type { DiskCapacity } from './disk-capacity.js';
import type { RunPart } from '../history/change-run.js';
import type { History } from '../history/history.js';
import { withoutCompacted } from '../history/manifest.js';
import type { Memtable } from '../memory/memtable.js';
import type { DiskImages, SpillShortage } from '../images/disk-images.js';
import type { OrderedBatch, OrderedKey, OrderedStore } from '../ordered/ordered-store.js';
import { OrderedIndex } from '../memory/ordered-index.js';
import { encodeRecord } from '../memory/record-codec.js';
import type { StoreLimits } from '../store-limits.js';
import type { StoreCounters } from '../store-statistics.js';
import { checkpointKey, storedKey, unfinishedKey } from '../memory/stored-keys.js';
import { SyncedBatches } from '../ordered/synced-batches.js';
import { encodedState } from '../pages/paged-state.js';
import type { SavedPages, StoredPages } from '../pages/stored-pages.js';
import type { FrozenState, StoreState } from '../types.js';

/** What sorting a key costs, as a share of writing its record. */
const sortShare = 1 / 4;

/** The maximum number of slices per event-loop iteration: a few milliseconds. */
const slicesPerStepMax = 4;

/**
 * How many slices a checkpoint writes per event-loop iteration, given how full the active memtable is.
 *
 * Iterations are long under full load. If a checkpoint takes longer than the memtable takes to fill, writes are
 * refused, so it speeds up before that. It uses counts rather than time, to stay deterministic in the simulator.
 */
export function slicesPerStep(active: Memtable, entries: number, limits: StoreLimits): number {
  const { checkpointBytes, checkpointOperations } = limits;
  const filled = Math.max(active.bytes / checkpointBytes, (active.operations + entries) / checkpointOperations);
  return filled < 1 / 4 ? 1 : filled < 1 / 2 ? 2 : slicesPerStepMax;
}

/** The inputs of one checkpoint, frozen between two applies. */
export interface CheckpointJob {
  readonly store: OrderedStore;
  readonly frozen: Memtable;
  readonly state: FrozenState;
  /** The revision of the last checkpoint. */
  readonly previous: number;
  /** Its lease pages. */
  readonly pages: StoredPages;
  /** The changes since then that were not written early, in runs. */
  readonly changes: readonly RunPart[];
  readonly history: History;
  readonly limits: StoreLimits;
  readonly counters: StoreCounters;
  readonly defer: Defer;
  /** Resolves when this member's log is durable up to an index. */
  readonly logDurable: (index: number) => Promise<void>;
  readonly capacity: DiskCapacity;
  readonly images: DiskImages;
  /** Called before each batch: the store is about to differ from the last checkpoint. */
  readonly overwriting: () => void;
  /** How many slices to write in this event-loop iteration: see {@link slicesPerStep}. */
  readonly slices: () => number;
  /** The store is closed or replaced: nothing more is to be written. */
  readonly cancelled: () => boolean;
}

/**
 * Writes a checkpoint: history and new lease pages first, then keys and state in one atomic, synced batch, or in
 * several if one would be too large.
 *
 * A crash at any point leaves the last checkpoint or this one. History that no checkpoint references is deleted at the
 * next start. With several batches, each is durable before the next is written. The first one includes the checkpoint
 * record, and history has all remaining changes, so the next start can complete it (`recoverCheckpoint`). No reader
 * sees a partial checkpoint: see `DiskImage`.
 *
 * Batches wait for this member's log. Apply may run ahead of it when other members form the quorum, but the state on
 * disk must not contain entries that a crash could remove from the log.
 *
 * Free space and file descriptors are checked first. After a full disk LevelDB refuses all writes, because nothing
 * may follow a torn record in its log, and only a restart would help. After `ERR_NO_SPACE` nothing of the checkpoint
 * remains, and it may be retried.
 *
 * @returns the checkpoint record; undefined if it was cancelled, which has the effect of a crash
 * @throws CoterieError ERR_STORAGE, ERR_NO_SPACE
 */
export async function writeCheckpoint(job: CheckpointJob): Promise<StoredCheckpoint | undefined> {
  const { history, cancelled } = job;
  const state = await encodedState(job.state, job.defer);
  if (cancelled()) return undefined;
  const inSteps = job.frozen.bytes > job.limits.checkpointBatchBytes;
  // Compacted changes need no history, except with several batches: recovery then replays them from it.
  const keepFrom = inSteps ? Math.min(state.compactRevision, job.previous + 1) : state.compactRevision;
  const recordBytes = job.frozen.recordBytes + job.pages.newBytes(state) + state.sessions.length;
  const written = await history.append(job.changes, keepFrom, job.slices);
  if (!cancelled()) await job.logDurable(state.appliedIndex);
  if (cancelled()) return undefined;
  const ofDescriptors = job.capacity.descriptorShortage();
  const shortage = ofDescriptors ?? (await spaceShortage(job, recordBytes));
  if (cancelled()) return undefined;
  if (shortage !== undefined) {
    await history.rollBack();
    throw noSpaceError(shortage, undefined, ofDescriptors === undefined ? undefined : 'file-descriptors');
  }
  const { recorded, obsolete, stored } = await savePages(job, state);
  const record = { state: recorded, history: withoutCompacted(written, state.compactRevision) };
  const unfinished = inSteps ? await inSlices({ state: recorded, history: written }, job) : undefined;
  const same = record.history.segments.length === written.segments.length;
  const sealed = same && unfinished !== undefined ? unfinished : await inSlices(record, job);
  const changed = inSteps ? await sortedKeys(job) : job.frozen.changedKeys();
  if (cancelled()) return undefined;
  const write = batchWriter(job, recordBytes);
  const last = await fill(job, changed, unfinished, write);
  if (last === undefined) return undefined;
  for (const key of [unfinishedKey, ...obsolete]) last.batch.delete(key);
  // A record may have many megabytes. It goes last, because a batch that grows further copies it again.
  last.batch.put(checkpointKey, sealed);
  await write(last);
  return { state, history: record.history, pages: stored };
}

/** Writes matter more than long reads: the before-images give way, so that the next attempt has their space. */
async function spaceShortage(
  { capacity, store, images }: CheckpointJob,
  recordBytes: number,
): Promise<string | undefined> {
  const shortage = await capacity.spaceShortage(recordBytes, store);
  if (shortage !== undefined) await images.reclaim(shortage);
  return shortage;
}

/** A batch, and the stored keys that it changes. */
interface KeyBatch {
  readonly batch: OrderedBatch;
  readonly keys: OrderedKey[];
}

type WriteBatch = (filled: KeyBatch) => Promise<void>;

/** Writes the batches of one checkpoint, each after the before-images that old readers need of it. */
function batchWriter(job: CheckpointJob, recordBytes: number): WriteBatch {
  const { capacity, store, images, frozen } = job;
  let asked: Promise<string | undefined> | undefined;
  // Once for all batches. History includes the values that were replaced, which bounds the before-images.
  const shortage: SpillShortage = (spill) =>
    (asked ??= capacity.spaceShortage(
      recordBytes + frozen.historyBytes,
      store,
      ...(spill === undefined ? [] : [spill]),
    ));
  return async ({ batch, keys }) => {
    job.overwriting();
    if (images.hasOld) await images.preserve(keys, shortage);
    await completion<undefined>((done) => batch.write({ sync: true }, done));
  };
}

/** These batches change no key, so readers need no before-images of them. */
async function savePages(job: CheckpointJob, state: StoreState): Promise<SavedPages> {
  const { limits, cancelled } = job;
  const batches = new SyncedBatches(job.store, limits.checkpointBatchBytes);
  let work = 0;
  const saved = await job.pages.save(state, async (key, bytes) => {
    if (!cancelled()) await batches.put(key, bytes);
    work += 1 / limits.sliceRecords + bytes.length / limits.sliceBytes;
    if (work < job.slices()) return;
    work = 0;
    await nextTurn(job.defer);
  });
  if (cancelled()) batches.discard();
  await batches.flush();
  return saved;
}

/** The checksum of a record of many megabytes would block the event loop for too long. */
async function inSlices(record: CheckpointRecord, { defer }: CheckpointJob): Promise<Uint8Array> {
  const bytes = new Uint8Array(recordLength(record));
  let at = 0;
  for (const slice of recordSlices(record)) {
    if (at > 0) await nextTurn(defer);
    bytes.set(slice, at);
    at += slice.length;
  }
  return bytes;
}

/**
 * In key order, each of a checkpoint's tables covers its own part of the key space. In any other order, each overlaps
 * the whole store, which LevelDB then rewrites several times per checkpoint.
 */
async function sortedKeys({ frozen, limits, slices, defer, cancelled }: CheckpointJob): Promise<Iterable<BinaryKey>> {
  const sorted = new OrderedIndex();
  let work = 0;
  for (const key of frozen.changedKeys()) {
    sorted.add(key);
    work += sortShare / limits.sliceRecords + key.length / limits.sliceBytes;
    if (work < 1 || work < slices()) continue;
    work = 0;
    await nextTurn(defer);
    if (cancelled()) break;
  }
  return sorted.ascending('', undefined);
}

/**
 * Writes the frozen memtable to batches. Slices are counted, not timed, to stay deterministic in the simulator.
 *
 * @param unfinished the checkpoint record for the first of several batches
 * @returns the last batch, not yet written; undefined if it was cancelled
 */
async function fill(
  job: CheckpointJob,
  changed: Iterable<BinaryKey>,
  unfinished: Uint8Array | undefined,
  write: WriteBatch,
): Promise<KeyBatch | undefined> {
  const { sliceRecords, sliceBytes, checkpointBatchBytes } = job.limits;
  let batch = job.store.batch();
  let keys: OrderedKey[] = [];
  let first = true;
  let records = 0;
  let bytes = 0;
  let batchBytes = 0;
  let slice = job.slices();
  // Reused, because V8 answers many large allocations with full garbage collections.
  let space: Uint8Array | undefined;
  for (const key of changed) {
    const record = job.frozen.borrow(key);
    job.counters.diskWrites++;
    const before = bytes;
    bytes += key.length;
    const stored = storedKey(key);
    keys.push(stored);
    if (record === undefined) {
      batch.delete(stored);
    } else {
      const encoded = encodeRecord(record, space);
      if (encoded.length > (space?.length ?? 0)) space = encoded;
      batch.put(stored, encoded);
      bytes += encoded.length;
    }
    batchBytes += bytes - before;
    const full = unfinished !== undefined && batchBytes >= checkpointBatchBytes;
    if (!full && ++records < slice * sliceRecords && bytes < slice * sliceBytes) continue;
    slice = job.slices();
    records = 0;
    bytes = 0;
    if (full) {
      if (first) batch.put(unfinishedKey, unfinished);
      first = false;
      await write({ batch, keys });
      batch = job.store.batch();
      keys = [];
      batchBytes = 0;
    } else {
      await nextTurn(job.defer);
    }
    if (job.cancelled()) {
      batch.discard();
      return undefined;
    }
  }
  return { batch, keys };
}
