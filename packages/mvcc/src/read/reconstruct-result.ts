import { CoterieError, invariant } from '@coterie/errors';
import {
  type BinaryKey,
  changedStore,
  isSetting,
  type KeyRange,
  type KeyRequest,
  type OperationResult,
  type WriteRequest,
  type WriteResult,
} from '@coterie/kv/commands';
import type { KeyedRecord, KeyRecord, Store, StoreView } from '@coterie/store';
import type { LeaseView, TxnState } from '../apply/txn/execution.js';
import { execute } from '../apply/txn/executor.js';
import { readSetOf } from '../apply/txn/read-set.js';
import { makesLeases, reconstructLeases } from './reconstruct-leases.js';
import type { ReadPosition } from './reads.js';

const pageBytes = 256 * 1024;

/**
 * Reconstructs the full result of an applied command from the part that its session stores.
 *
 * Execution is pure: on the state before the command, the same request returns the same result and entries. That state
 * is read from history.
 *
 * @throws CoterieError ERR_RESULT_GONE with outcome 'applied' if that state is compacted
 */
export async function reconstructResult(
  store: Pick<Store, 'view' | 'viewAt'>,
  position: ReadPosition,
  request: WriteRequest,
  kept: WriteResult,
): Promise<WriteResult> {
  // These return no entries, so the stored result is complete.
  if (isSetting(request) || request.kind === 'add') return kept;
  const revision = kept.revision - (changedStore(kept) ? 1 : 0);
  let view: StoreView;
  try {
    if (revision < position.compactRevision) throw gone(revision);
    view = revision === position.revision ? store.view() : await store.viewAt(revision);
  } catch (error) {
    throw gone(revision, error);
  }
  try {
    const state = await load(view, request, position.compactRevision, await leasesOf(store, position, request, kept));
    const { outcome } = execute(request, state);
    invariant(outcome.kind === kept.kind && outcome.revision === kept.revision, 'a command has one result', {
      kept: kept.revision,
    });
    if (outcome.kind !== 'txn' || kept.kind !== 'txn') return outcome;
    return { ...kept, results: withKept(outcome.results, kept.results) };
  } catch (error) {
    // A compaction can end the view.
    throw error instanceof CoterieError && error.code === 'ERR_COMPACTED' ? gone(revision, error) : error;
  } finally {
    await view.close();
  }
}

/** Takes the branches and the results of adds from the stored part. History has no deadlines. */
function withKept(results: readonly OperationResult[], kept: readonly OperationResult[]): readonly OperationResult[] {
  return results.map((result, at) => {
    const stored = kept[at];
    if (stored?.kind === 'add') return stored;
    if (result.kind !== 'txn' || stored?.kind !== 'txn') return result;
    return { ...stored, results: withKept(result.results, stored.results) };
  });
}

/** The leases that the request needs. Only keys with a TTL need the state after the command. */
async function leasesOf(
  store: Pick<Store, 'view' | 'viewAt'>,
  position: ReadPosition,
  request: WriteRequest,
  kept: WriteResult,
): Promise<LeaseView> {
  const { revision } = kept;
  const after = !makesLeases(request) || revision === position.revision ? store.view() : await store.viewAt(revision);
  try {
    return await reconstructLeases(request, after);
  } finally {
    await after.close();
  }
}

/** Loads the request's read set from a view into memory. */
async function load(
  view: StoreView,
  request: KeyRequest,
  compactRevision: number,
  leases: LeaseView,
): Promise<TxnState> {
  const wanted = readSetOf(request);
  const records = new Map<BinaryKey, KeyRecord | undefined>();
  for (const key of wanted.keys) records.set(key, await view.get(key));
  const ranges = new Map<KeyRange, readonly KeyedRecord[]>();
  for (const { range, limit } of wanted.ranges) ranges.set(range, await scanned(view, range, limit));
  return {
    revision: view.revision,
    compactRevision,
    logTimeMs: 0,
    leases,
    lookup: (key) => records.get(key),
    scan: (range, limit) => {
      const found = ranges.get(range);
      invariant(found !== undefined, 'a request reads the ranges that it wants');
      return found.slice(0, limit);
    },
  };
}

async function scanned(view: StoreView, range: KeyRange, limit: number): Promise<readonly KeyedRecord[]> {
  const found: KeyedRecord[] = [];
  for await (const page of view.scan({ range, reverse: false, pageBytes })) {
    found.push(...page);
    if (found.length >= limit) break;
  }
  return found;
}

function gone(revision: number, cause?: unknown): CoterieError {
  return new CoterieError('ERR_RESULT_GONE', {
    message: `the write was applied, but its result is lost: revision ${revision} is no longer stored`,
    outcome: 'applied',
    ...(cause === undefined ? undefined : { cause }),
  });
}
