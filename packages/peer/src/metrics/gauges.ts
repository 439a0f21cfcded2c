import type { Transport } from '@coterie/raft';
import type { WsTransport } from '@coterie/transport-ws';
import type { MemberInfo, PeerProblem, PeerState, PeerStatus } from '../api/engine.js';
import type { Replica } from '../replica/replica.js';
import { sample, type Readings } from './catalog.js';

const states: readonly PeerState[] = ['starting', 'ready', 'no-quorum', 'rebuilding', 'removed', 'failed', 'closed'];

/** Whether the peer is neither stopped nor rebuilding. */
export function isRunning({ state }: PeerStatus): boolean {
  return state === 'starting' || state === 'ready' || state === 'no-quorum';
}

/** Whether the problem is a second cluster with this cluster's id. */
export function isOtherCluster({ reason }: PeerProblem): boolean {
  return reason === 'other-founding';
}

/** The names of the peers that belong to a second cluster. Discovery and the member itself may both report one. */
export function otherClusterPeers({ problems = [] }: PeerStatus): readonly string[] {
  return [...new Set(problems.filter(isOtherCluster).map(({ name }) => name))];
}

/** The members by name. While a member is being replaced, its name is listed twice, and the newer entry counts. */
export function membersByName({ members }: PeerStatus): ReadonlyMap<string, MemberInfo> {
  return new Map(members.map((member) => [member.name, member]));
}

/** The gauges that exist in every state. */
export function stateGauges(status: PeerStatus): Readings {
  const ready = status.state === 'ready';
  return {
    coterie_state: states.map((state) => sample(state === status.state, { state })),
    coterie_has_leader: [sample(ready)],
    coterie_is_leader: [sample(ready && status.role === 'leader')],
    coterie_disk_full: [sample(status.noSpace !== undefined)],
    coterie_diverged: [sample(status.doubt !== undefined && status.doubt.fields['reason'] !== 'second-cluster')],
    coterie_other_cluster_peers: [sample(otherClusterPeers(status).length)],
  };
}

/** The gauges of a running replica. Per-member series come from the current member list. */
export function replicaGauges(status: PeerStatus, { node, machine, log, proposer, queue }: Replica): Readings {
  const members = [...membersByName(status).values()];
  const voters = members.filter(({ voter }) => voter).length;
  const others = members.filter(({ name }) => name !== status.name);
  const { watches, leases, ttlKeyBytes = 0 } = machine.counts;
  const memory = { ...machine.memoryUse(), unapplied: node.unappliedBytes(), ttl_keys: ttlKeyBytes };
  return {
    coterie_term: [sample(status.term)],
    coterie_feature_level: [sample(status.featureLevel)],
    coterie_members: [sample(voters, { role: 'voter' }), sample(members.length - voters, { role: 'learner' })],
    coterie_member_down: others.map(({ name, healthy }) => sample(!healthy, { member: name })),
    coterie_replication_lag_entries: others.flatMap(({ name, matchIndex }) =>
      matchIndex === undefined ? [] : [sample(Math.max(0, status.commitIndex - matchIndex), { member: name })],
    ),
    coterie_proposals_pending: [sample(proposer.open + queue.size)],
    coterie_wal_backlog_bytes: [sample(log.backlogBytes)],
    coterie_commit_index: [sample(status.commitIndex)],
    coterie_applied_index: [sample(status.appliedIndex)],
    coterie_apply_lag_entries: [sample(node.behind)],
    coterie_revision: [sample(status.revision)],
    coterie_compact_revision: [sample(machine.compactRevision)],
    coterie_quota_bytes: status.quotas.map(({ prefix, bytes }) => sample(bytes, { prefix })),
    coterie_quota_used_bytes: status.quotas.map(({ prefix, used }) => sample(used, { prefix })),
    coterie_checkpoints_total: [sample(machine.storeStatistics.checkpoints)],
    coterie_checkpoint_lag_entries: [sample(Math.max(0, status.appliedIndex - machine.checkpointIndex))],
    coterie_memory_used_bytes: Object.entries(memory).map(([part, bytes]) => sample(bytes, { part })),
    coterie_watches: [sample(watches)],
    coterie_leases: [sample(leases)],
    coterie_sessions: [sample(machine.sessions.size)],
  };
}

/** The metrics of a `WsTransport`. Other transports have none. */
export function transportGauges(transport: Transport | undefined): Readings {
  const statistics = (transport as Partial<WsTransport> | undefined)?.connectionStatistics?.();
  if (statistics === undefined) return {};
  return {
    coterie_clients: [sample(statistics.clients)],
    coterie_connections_refused_total: [sample(statistics.refused)],
    coterie_certificate_expiry_timestamp_seconds: Object.entries(statistics.certificateExpiryMs).flatMap(
      ([usage, expiryMs]) => (expiryMs === undefined ? [] : [sample(expiryMs / 1000, { usage })]),
    ),
  };
}
