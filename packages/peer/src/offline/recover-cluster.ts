import { invalid } from '@coterie/errors';
import { checkDirectory, checkOptionNames } from '@coterie/kv';
import { checkBump } from '@coterie/mvcc/parts';
import { diskStorage } from '../data-dir/port-storage.js';
import type { PeerStorage } from '../data-dir/storage.js';
import type { SystemPorts } from '../replica/replica.js';
import { systemPorts, type DataDirReport } from './read-data-dir.js';
import { inspectStorage, recoverStorage, type RecoveryReport } from './recover-storage.js';

/** The result of {@link recoverCluster}. */
export interface RecoveredCluster extends RecoveryReport {
  /** The recovered store's revision. The next write gets the following one. */
  readonly revision: number;
}

/** Options of {@link recoverCluster}. */
export interface RecoverOptions {
  /** The surviving member's data directory. It must not be in use. */
  readonly dataDir: string;
  /** Allows recovery from a learner. Default false, because a learner may lack acknowledged writes that a voter has. */
  readonly allowLearner?: boolean | undefined;
  /**
   * How far to advance the revision beyond the survivor's. This prevents reuse of revisions, which serve as the fencing
   * tokens of locks and elections. By default it is calculated from the clock, as for a restore.
   */
  readonly bumpRevisions?: number | undefined;
}

/**
 * Inspects the data directory of a stopped member. Recover from the survivor with the highest `lastTerm`, and among
 * those the highest `lastIndex`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_DATA_DIR_IN_USE, ERR_CORRUPT, ERR_STORAGE
 */
export async function inspectDataDir(options: { readonly dataDir: string }): Promise<DataDirReport> {
  return inspectStorage(diskStorage(checkedDir(options, { dataDir: true })));
}

/**
 * Turns one survivor of a lost quorum into a new single-member cluster. This is an offline last resort, and is never
 * reverted automatically.
 *
 * Every entry in the survivor's log becomes committed. Acknowledged writes that never reached it are lost, so choose
 * the survivor with {@link inspectDataDir}. Empty every other data directory of the old cluster before you restart its
 * peer. `docs/operations/recovery.md` has the steps. If it fails, the directory is still that of the old member.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_DATA_DIR_IN_USE, ERR_REMOVED, ERR_FEATURE_LEVEL, ERR_CORRUPT,
 *   ERR_STORAGE
 */
export async function recoverCluster(options: RecoverOptions): Promise<RecoveredCluster> {
  const dataDir = checkedDir(options, { dataDir: true, allowLearner: true, bumpRevisions: true });
  return recoverClusterAt(() => diskStorage(dataDir), systemPorts(), options);
}

/** Like {@link recoverCluster}, on the given ports. */
export async function recoverClusterAt(
  storage: () => PeerStorage,
  ports: SystemPorts,
  options: Omit<RecoverOptions, 'dataDir'>,
): Promise<RecoveredCluster> {
  const { allowLearner = false, bumpRevisions } = options;
  if (typeof allowLearner !== 'boolean') throw invalid('allowLearner', 'is not a boolean');
  checkBump(bumpRevisions);
  return recoverStorage(storage(), ports.random, { allowLearner, bumpRevisions }, ports);
}

function checkedDir(options: { readonly dataDir: string }, known: object): string {
  const dataDir: unknown = (options as { readonly dataDir?: unknown } | undefined)?.dataDir;
  checkDirectory('dataDir', dataDir);
  checkOptionNames('', options, known);
  return dataDir;
}
