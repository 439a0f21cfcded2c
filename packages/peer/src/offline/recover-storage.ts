import { CoterieError } from '@coterie/errors';
import { decodeCommand, encodeRaiseRevision } from '@coterie/kv/commands';
import { revisionJump } from '@coterie/mvcc';
import {
  decodeEntryBatch,
  everybodyIn,
  forcedBatch,
  type AppendBatch,
  type Entry,
  type LoadedLog,
  type Random,
} from '@coterie/raft';
import { drawRestoredUid } from '@coterie/session';
import { logName, type Identity } from '../data-dir/identity.js';
import { append, withLog } from '../data-dir/member-log.js';
import type { PeerStorage } from '../data-dir/storage.js';
import type { SystemPorts } from '../replica/replica.js';
import { readDataDir, systemPorts, whileLocked, type DataDirContents, type DataDirReport } from './read-data-dir.js';

/** The operator's choices for a forced recovery. */
export interface RecoveryChoices {
  readonly allowLearner: boolean;
  /** How far to advance the revision beyond the survivor's. Default: see {@link revisionJump}. */
  readonly bumpRevisions?: number | undefined;
}

/** Entries are copied in batches of about this size, because the log limits its backlog. */
const copyBytes = 1 << 20;

/** The most replaced clusters that an identity remembers. Each run of a recovery adds one. */
const replacedMax = 16;

/** The result of a forced recovery. */
export interface RecoveryReport {
  /** The directory's contents before the recovery. */
  readonly before: DataDirReport;
  /** The uid of the new single-member cluster. */
  readonly uid: number;
  /** The index of the recovery entry. All earlier entries count as committed. */
  readonly index: number;
  readonly term: number;
  /** The directory of the previous log, kept as a precaution. It can be deleted. */
  readonly formerLog: string;
  /** How far the revision jumps. */
  readonly bumpRevisions: number;
}

/**
 * Inspects a member's directory.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if it has no member; ERR_DATA_DIR_IN_USE, ERR_CORRUPT, ERR_STORAGE
 */
export async function inspectStorage(storage: PeerStorage, ports?: SystemPorts): Promise<DataDirReport> {
  return (await whileLocked(storage, (identity) => readDataDir(storage, identity, ports))).report;
}

/**
 * Turns this directory's member into a single-member cluster.
 *
 * The new log is written and synced beside the old one. One atomic replacement of the identity then activates the new
 * log and uid. A crash leaves either the old member or the new one.
 *
 * @throws CoterieError as {@link inspectStorage}; ERR_REMOVED if the cluster had removed this member;
 *   ERR_INVALID_ARGUMENT for a learner without `allowLearner`, or a jump beyond the highest revision
 */
export async function recoverStorage(
  storage: PeerStorage,
  random: Random,
  { allowLearner, bumpRevisions: given }: RecoveryChoices,
  ports: SystemPorts = systemPorts(),
): Promise<RecoveryReport> {
  return whileLocked(storage, async (identity) => {
    const found = await readDataDir(storage, identity, ports);
    refuseUnlessMember(found, allowLearner);
    const nowMs = ports.wall.wallMs();
    const bumpRevisions = revisionJump(revisionBound(found), given, nowMs - (lastWriteWallMs(found) ?? nowMs));
    // The lost members may have issued revisions that the survivor never saw, for example as fencing tokens.
    const batch = forcedBatch(found.loaded, identity.memberId!, [encodeRaiseRevision(bumpRevisions)]);
    // With a new uid, no vote or entry from a member of the old cluster is accepted.
    const uid = anotherUid(identity.uid!, random);
    // The old members must not be dialed. An empty book still shows that the founders' list no longer applies.
    const book = identity.book === undefined ? {} : { book: { version: 0, members: [], retired: [] } };
    const replaces = [...(identity.replaces ?? []), identity.uid!].slice(-replacedMax);
    const next = { ...identity, ...book, uid, replaces, log: (identity.log ?? 1) + 1 };
    await writeLog(storage, next, found, batch);
    storage.saveIdentity(next);
    // The new cluster continues this history, so its log time still applies.
    const note = storage.notedTime(identity);
    if (note !== undefined) storage.noteTime(note, next);
    const { index, term } = batch.entries[0];

    return { before: found.report, uid: next.uid, index, term, formerLog: logName(identity), bumpRevisions };
  });
}

function refuseUnlessMember({ identity, cluster, report }: DataDirContents, allowLearner: boolean): void {
  if (identity.removed === true || !everybodyIn(cluster).includes(identity.memberId!)) {
    throw new CoterieError('ERR_REMOVED', {
      message: `'${identity.name}' was removed from the cluster it would recover`,
    });
  }
  const me = report.members.find((member) => member.id === identity.memberId);
  if (me?.voter !== false || allowLearner) return;
  throw new CoterieError('ERR_INVALID_ARGUMENT', {
    message: `'${identity.name}' is a learner and may lack what voters acknowledged; allow it only if no voter is left`,
    argument: 'allowLearner',
  });
}

function anotherUid(uid: number, random: Random): number {
  const drawn = drawRestoredUid(random);
  return drawn === uid ? drawn + 1 : drawn;
}

async function writeLog(
  storage: PeerStorage,
  identity: Identity,
  { loaded, cluster }: DataDirContents,
  end: AppendBatch,
) {
  storage.eraseLog(identity);
  await withLog(storage, identity, async (log) => {
    let seq = 0;
    if (loaded.start.index > 0) {
      // The mark sets the start of the log. Its configuration is used only without a checkpoint, and one exists,
      // because only a checkpoint releases entries.
      const snapshot = { ...loaded.start, conf: loaded.conf ?? cluster.conf, size: 0 };
      await append(log, { seq: seq++, snapshot, entries: [], mustSync: false });
    }
    for (const entries of portions(loaded)) await append(log, { seq: seq++, entries, mustSync: false });
    await append(log, { ...end, seq });
  });
}

function* portions({ entries }: LoadedLog): Iterable<readonly Entry[]> {
  let from = 0;
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) {
    bytes += entries[i]!.data.length;
    if (bytes < copyBytes && i + 1 < entries.length) continue;
    yield entries.slice(from, i + 1);
    from = i + 1;
    bytes = 0;
  }
}

/** An upper bound of the revision after the whole log is applied. Finding the exact one would change the store. */
function revisionBound({ loaded, revision, report }: DataDirContents): number {
  let bound = revision;
  for (const { index, kind, data } of loaded.entries) {
    if (kind !== 'normal' || index <= report.checkpointIndex) continue;
    for (const command of decodeEntryBatch(data).commands) bound += revisionsOf(command);
  }
  return bound;
}

/** When the log's last write was made, in ms since the Unix epoch. Undefined if the log has none. */
function lastWriteWallMs({ loaded: { entries } }: DataDirContents): number | undefined {
  for (let at = entries.length - 1; at >= 0; at--) {
    const { kind, data } = entries[at]!;
    // The entry of an earlier recovery has no time.
    const wallMs = kind === 'normal' ? decodeEntryBatch(data).wallMs : 0;
    if (wallMs > 0) return wallMs;
  }
  return undefined;
}

function revisionsOf(bytes: Uint8Array): number {
  try {
    const command = decodeCommand(bytes);
    if (command.kind === 'raiseRevision') return command.by;
    if (command.kind === 'expireLeases') return command.leases.length;
    return command.kind === 'write' ? 1 : 0;
  } catch (error) {
    // Apply skips a command that it cannot decode.
    if (error instanceof CoterieError) return 0;
    throw error;
  }
}
