import { chargeRestored, type TimeAnchor } from '@coterie/mvcc/parts';
import type { MvccStateMachine } from '@coterie/mvcc';
import { clusterAtEnd, type ClusterState, type LoadedLog } from '@coterie/raft';
import { decodeEntryBatch } from '@coterie/raft/parts';
import type { Identity } from '../data-dir/identity.js';
import type { PeerStorage } from '../data-dir/storage.js';

/**
 * Reads a member's anchor, and counts the time since the backup if its state was just restored. Call it before the Raft
 * node starts.
 *
 * @throws CoterieError ERR_NO_SPACE
 */
export async function openAnchor(
  storage: PeerStorage,
  identity: Identity,
  machine: MvccStateMachine,
  { start, entries }: LoadedLog,
): Promise<TimeAnchor | undefined> {
  const anchor = storage.anchor(identity, machine.time);
  const applied = machine.applied().index;
  const stamped = entries.findLast(({ index, kind }) => index <= applied && kind === 'normal');
  if (stamped !== undefined) machine.time.applied(decodeEntryBatch(stamped.data));
  if (anchor === undefined || entries.length > 0) return anchor;
  // The store reports a failure again when the node attaches.
  machine.attach({ checkpointed: () => undefined, failed: () => undefined });
  await chargeRestored(machine, anchor, start.index);
  return anchor;
}

export function isOnlyVoter({ conf }: ClusterState, { memberId }: Identity): boolean {
  return conf.voters.length === 1 && conf.voters[0] === memberId && conf.votersOutgoing.length === 0;
}

/** Whether a member will lead without any other: it is the only voter, however much of its log is committed. */
export function leadsAlone(identity: Identity, machine: MvccStateMachine, loaded: LoadedLog): boolean {
  const changes = loaded.entries.filter(({ kind }) => kind === 'conf');
  const committed = changes.filter(({ index }) => index <= loaded.hardState.commit).length;
  for (let count = committed; count <= changes.length; count++) {
    const log = { ...loaded, entries: changes.slice(0, count) };
    if (!isOnlyVoter(clusterAtEnd(log, machine.cluster(), machine.applied().index), identity)) return false;
  }
  return true;
}
