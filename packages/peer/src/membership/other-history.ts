import type { CoreStatus, NodeId, RaftNode } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import type { ControlMessage } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import { revOf } from '../network/link-table.js';

/**
 * Whether this member has a leader other than `sender`. A sole voter does not count: it leads without any other member,
 * so its leadership proves nothing about its disk.
 */
export function hasOtherLeader(status: CoreStatus, sender: NodeId | undefined): boolean {
  return status.leader !== 0 && status.leader !== sender && knowsOtherVoters(status);
}

function knowsOtherVoters({ id, conf }: CoreStatus): boolean {
  return [...conf.voters, ...conf.votersOutgoing].some((voter) => voter !== id);
}

/**
 * Removes a newer configuration from a message, and the fate that follows from it, if it may be from another history.
 *
 * An old copy of a sole voter's disk commits changes of its own. Their versions are log indexes, so they can exceed the
 * cluster's. A member that believed them would lose its links, or erase its data in order to rejoin.
 *
 * @param replica undefined while this peer has no open log to compare with
 */
export function withoutOtherHistory(
  message: ControlMessage,
  replica: { readonly identity: Identity; readonly node: Pick<RaftNode, 'status'> } | undefined,
  directory: Pick<LinkDirectory, 'version'>,
): ControlMessage {
  if (replica === undefined) return message;
  const { identity, node } = replica;
  const { version = 0 } = message;
  const isNewer = message.uid === identity.uid && version > directory.version;
  if (!isNewer || (message.type !== 'who' && message.type !== 'iam')) return message;
  const status = node.status();
  // A sole voter needs the newer book to notice that it is the copy.
  if (!knowsOtherVoters(status)) return message;
  const changedAt = revOf({ version });
  const contradictsLog = revOf(directory) < changedAt && changedAt <= status.applied;
  // A real change reaches this member from its leader, or else that leader soon falls silent.
  if (!contradictsLog && !hasOtherLeader(status, message.memberId)) return message;
  const { book: _book, fate: _fate, ...rest } = { fate: undefined, ...message };
  return rest;
}
