import { CoterieError } from '@coterie/errors';
import type { Clock, CommittedEntry, Entry, LoadedLog, Random, TurnScheduler } from '@coterie/raft';
import { chargeRestored } from '../backup/charge-restored.js';
import type { DataDir } from '../data-dir/data-dir.js';
import type { TimeAnchor } from '../data-dir/time-anchor.js';
import type { MvccLimits } from '@coterie/kv/commands';
import { MvccStateMachine } from '../machine.js';
import type { Store } from '@coterie/store';
import type { LogToReplay, Wal } from '@coterie/wal';
import { decodeLocalEntry } from './local-entry.js';
import { freshLocalIdentity, localLogOwner, type LocalIdentity } from './local-identity.js';
import { replayLog } from './local-log.js';

export const localLogName = 'wal';

/** The log and state of a single-process store, after the replay. */
export interface LocalReplica {
  readonly identity: LocalIdentity;
  readonly wal: Wal;
  readonly machine: MvccStateMachine;
  readonly lastIndex: number;
  readonly anchor: TimeAnchor | undefined;
  /** Connects the engine's failure handler and log time to the state machine. */
  attach(failed: (error: Error) => void, logTimeMs: () => number): void;
  /**
   * Releases the log up to the last durable checkpoint. A running store keeps it from the checkpoint before, but a
   * closing one has no use for that, and the next start would read all of it.
   */
  releaseLog(): void;
}

export interface OpenReplicaOptions {
  readonly dir: DataDir;
  readonly clock: Clock;
  readonly turns: TurnScheduler;
  readonly random: Random;
  readonly limits: Partial<MvccLimits>;
}

/**
 * Opens or creates the store in a directory, and replays its log.
 *
 * A new directory gets its identity first, then its log, and is then marked as ready. After a crash in between, it
 * starts again. Once it is ready, a missing log is corruption.
 *
 * @param found the directory's identity
 * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
 */
export async function openReplica(
  options: OpenReplicaOptions,
  found: LocalIdentity | undefined,
): Promise<LocalReplica> {
  const { dir, random } = options;
  const identity = found ?? freshLocalIdentity(random);
  if (identity.ready !== true) {
    dir.saveIdentity(identity);
    await dir.erase();
  }
  if (identity.ready === true && !dir.hasLog(localLogName)) {
    throw new CoterieError('ERR_CORRUPT', { message: `the log of the store in ${dir.path} is missing` });
  }
  const wal = dir.openLog(localLogName, localLogOwner(identity), identity.ready !== true);
  let store: Store | undefined;
  try {
    const loaded = wal.loadToReplay();
    if (identity.ready !== true) dir.saveIdentity({ ...identity, ready: true });
    store = await dir.openStore(loaded.start.index);
    const replica = await replayed(options, wal, loaded, store);
    const anchor = dir.anchor(identity.store, replica.machine.time);
    await chargeRestored(replica.machine, anchor, replica.lastIndex);
    return { identity, anchor, ...replica };
  } catch (error) {
    await store?.close();
    await wal.close();
    throw error;
  }
}

/**
 * Loads the log of a closed single-process store, for offline tools. Undefined for any other directory.
 *
 * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
 */
export async function readLocalLog(
  dir: DataDir,
): Promise<{ id: string; loaded: LoadedLog; decode: (entry: Entry) => CommittedEntry } | undefined> {
  const id = dir.look()?.['store'];
  if (typeof id !== 'string') return undefined;
  const wal = dir.openLog(localLogName, localLogOwner({ format: 1, store: id }), false);
  try {
    return { id, loaded: wal.load(), decode: decodeLocalEntry };
  } finally {
    await wal.close();
  }
}

async function replayed(
  options: OpenReplicaOptions,
  wal: Wal,
  loaded: LogToReplay,
  store: Store,
): Promise<Omit<LocalReplica, 'identity' | 'anchor'>> {
  const { clock, turns, limits } = options;
  const { appliedIndex, appliedTerm } = store.recovered();
  const { lastIndex } = loaded;
  if (appliedIndex > lastIndex) {
    const message = `the store is at entry ${appliedIndex}, but the log ends at ${lastIndex}: part of the log is missing`;
    throw new CoterieError('ERR_CORRUPT', { message });
  }
  const machine = new MvccStateMachine({ store, clock, scheduler: turns, limits });
  let failed: ((error: Error) => void) | undefined;
  let logTimeMs = (): number => 0;
  let fault: Error | undefined;
  // As on a cluster member, the log is released up to the second-last checkpoint.
  let previous = { index: appliedIndex, term: appliedTerm };
  machine.attach({
    checkpointed: (at) => {
      wal.release(previous);
      previous = at;
    },
    failed: (error) => {
      fault = error;
      failed?.(error);
    },
    logTimeMs: () => logTimeMs(),
  });
  // The replay skips the last entry if the checkpoint includes it.
  if (appliedIndex === lastIndex && lastIndex > loaded.start.index) {
    for (const entry of loaded.behind(lastIndex - 1)) machine.time.applied(decodeLocalEntry(entry));
  }
  await replayLog(loaded, store, { machine, clock, turns });
  if (fault !== undefined) throw fault;
  const attach = (listener: (error: Error) => void, time: () => number): void => {
    [failed, logTimeMs] = [listener, time];
    if (fault !== undefined) listener(fault);
  };
  return { wal, machine, lastIndex, attach, releaseLog: () => wal.release(previous) };
}
