import { emptyConf, memberIds, nextConf } from '../core/membership.js';
import type { Entry, NodeId } from '../core/messages.js';
import type { AppendBatch } from '../core/ready.js';
import type { LoadedLog } from '../ports/log-storage.js';
import type { ClusterState } from '../ports/state-machine.js';
import { encodeEntryBatch } from './entry-batch.js';
import { decodeMemberChange, encodeMemberChange, nextMembers } from './member-records.js';

/**
 * The cluster state after applying the whole log on top of the state machine's.
 *
 * @param applied the machine's applied index. `cluster` already includes the changes up to it
 * @throws CoterieError ERR_CORRUPT for an unreadable membership change
 */
export function clusterAtEnd(loaded: LoadedLog, cluster: ClusterState | undefined, applied: number): ClusterState {
  let state: ClusterState = cluster ?? { conf: loaded.conf ?? emptyConf, members: [] };
  for (const entry of loaded.entries) {
    if (entry.kind !== 'conf' || entry.index <= applied) continue;
    const { change, context } = decodeMemberChange(entry);
    const next = nextConf(state.conf, change);
    // As in apply, a change that is invalid for the configuration is a no-op.
    const conf = next.ok ? next.conf : state.conf;
    state = { conf, members: nextMembers(state.members, change, context, conf) };
  }
  return state;
}

/** The ids of all voters and learners, ascending. */
export function everybodyIn(cluster: ClusterState): readonly NodeId[] {
  return memberIds(cluster.conf);
}

/**
 * The batch that ends a forced recovery: a later term, all earlier entries committed, and a single-voter configuration.
 *
 * Committing the whole tail is safe and loses nothing. An entry that is uncommitted in this log may have been
 * acknowledged by the lost majority, and otherwise its outcome was unknown. (hashicorp/raft's RecoverCluster does the
 * same; etcd's force-new-cluster drops the tail.)
 *
 * @param commands for the state machine, in an entry after the configuration. Without any, there is no such entry
 */
export function forcedBatch(
  loaded: LoadedLog,
  survivor: NodeId,
  commands: readonly Uint8Array[] = [],
): AppendBatch & { readonly entries: readonly [Entry, ...Entry[]] } {
  const index = (loaded.entries.at(-1)?.index ?? loaded.start.index) + 1;
  const term = loaded.hardState.term + 1;
  const change = { transition: 'forced', steps: [{ op: 'addVoter', id: survivor }] } as const;
  const conf: Entry = { term, index, kind: 'conf', data: encodeMemberChange(change, []) };
  // A timestamp of 0 leaves log time unchanged.
  const data = encodeEntryBatch({ stampMs: 0, wallMs: 0, commands });
  const more: Entry[] = commands.length === 0 ? [] : [{ term, index: index + 1, kind: 'normal', data }];
  const hardState = { term, vote: survivor, commit: index + more.length };
  return { seq: 0, entries: [conf, ...more], hardState, mustSync: true };
}
