import { CoterieError } from '@coterie/errors';
import { MvccStateMachine } from '@coterie/mvcc';
import { clusterAtEnd, everybodyIn, type ClusterState, type LoadedLog } from '@coterie/raft';
import { SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
import type { Identity } from '../data-dir/identity.js';
import { requireLog, wholeLog, withLog } from '../data-dir/member-log.js';
import type { PeerStorage } from '../data-dir/storage.js';
import { decodeMember } from '../network/member-record.js';
import { asCoterieError } from '../replica/peer-errors.js';
import { checkFit, type SystemPorts } from '../replica/replica.js';

/** A voter or learner, as recorded in a data directory. */
export interface SurveyedMember {
  readonly id: number;
  readonly name: string;
  readonly url: string;
  readonly incarnation: string;
  readonly voter: boolean;
}

/**
 * A summary of a member's data directory. To find the most up-to-date survivor, compare `lastTerm`, then `lastIndex`.
 */
export interface DataDirReport {
  readonly clusterId: string;
  /** The random number that distinguishes clusters with the same id. */
  readonly uid: number;
  readonly name: string;
  readonly memberId: number;
  /** Term of the last entry of the log. */
  readonly lastTerm: number;
  readonly lastIndex: number;
  /** The highest index that this member knew to be committed. Other members may have acknowledged more. */
  readonly commitIndex: number;
  /** The log index of the last durable checkpoint. */
  readonly checkpointIndex: number;
  /** All members in the configuration at the end of the log. */
  readonly members: readonly SurveyedMember[];
}

/** A directory's contents, loaded into memory. */
export interface DataDirContents {
  readonly identity: Identity;
  readonly loaded: LoadedLog;
  readonly cluster: ClusterState;
  readonly report: DataDirReport;
}

/** The clocks and randomness of this process. The simulator runs the offline tools with its own. */
export function systemPorts(): SystemPorts {
  return { clock: new SystemClock(), turns: systemTurns, wall: systemWall, random: systemRandom };
}

/**
 * Reads a member's log and store as a start does: damage is refused, and a torn log tail is truncated.
 *
 * @param storage opened by the caller
 * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
 */
export async function readDataDir(
  storage: PeerStorage,
  identity: Identity,
  { clock, turns }: SystemPorts = systemPorts(),
): Promise<DataDirContents> {
  requireLog(storage, identity);
  const condemned = storage.condemned();
  if (condemned !== undefined) {
    const message = `the store of this member is marked as damaged and is not rebuilt yet: ${condemned.reason}`;
    throw new CoterieError('ERR_CORRUPT', { message });
  }
  return withLog(storage, identity, async (_log, loaded) => {
    const store = await storage.openStore(loaded.start.index);
    const machine = new MvccStateMachine({ store, clock, scheduler: turns });
    try {
      checkFit(wholeLog(loaded), store.recovered());
      const checkpoint = machine.applied();
      const cluster = clusterAtEnd(loaded, machine.cluster(), checkpoint.index);
      const report = reportOf(identity, loaded, cluster, checkpoint.index);
      return { identity, loaded, cluster, report };
    } finally {
      await machine.close();
    }
  });
}

/** Locks a member's directory for the duration of `work`. */
export async function whileLocked<T>(storage: PeerStorage, work: (identity: Identity) => Promise<T>): Promise<T> {
  await storage.untilLeft();
  const identity = storage.inspect();
  if (identity?.memberId === undefined) {
    const what = identity === undefined ? 'is empty or does not exist' : 'belongs to a peer that never became a member';
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message: `the data directory ${what}`, argument: 'dataDir' });
  }
  await storage.open();
  try {
    return await work(identity);
  } catch (error) {
    throw asCoterieError(error, 'cannot use the data directory');
  } finally {
    await storage.release();
  }
}

function reportOf(
  identity: Identity,
  loaded: LoadedLog,
  cluster: ClusterState,
  checkpointIndex: number,
): DataDirReport {
  const last = loaded.entries.at(-1) ?? loaded.start;
  const voters = new Set([...cluster.conf.voters, ...cluster.conf.votersOutgoing]);
  const everybody = new Set(everybodyIn(cluster));
  return {
    clusterId: identity.clusterId,
    uid: identity.uid!,
    name: identity.name,
    memberId: identity.memberId!,
    lastTerm: last.term,
    lastIndex: last.index,
    commitIndex: Math.max(loaded.hardState.commit, checkpointIndex),
    checkpointIndex,
    members: cluster.members
      .filter(({ id }) => everybody.has(id))
      .map(decodeMember)
      .map(({ id, name, url, incarnation }) => ({ id, name, url, incarnation, voter: voters.has(id) })),
  };
}
