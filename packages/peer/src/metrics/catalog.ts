import type { HistogramValue } from '@coterie/kv';
import type { Metric, MetricLabels } from '../api/metrics.js';

const counter = (help: string) => ({ type: 'counter', help }) as const;
const gauge = (help: string) => ({ type: 'gauge', help }) as const;
const histogram = (help: string) => ({ type: 'histogram', help }) as const;

/**
 * The type and description of every metric. Exporters register them before the first collection.
 *
 * A gauge whose series can disappear is defined so that 0 raises no alert: see `registerOpenTelemetry`.
 */
export const catalog = {
  coterie_state: gauge('1 for the current state of this peer, 0 for the others.'),
  coterie_has_leader: gauge('1 if this peer is serving and knows a leader.'),
  coterie_is_leader: gauge('1 if this peer is the leader.'),
  coterie_term: gauge('The current Raft term.'),
  coterie_leader_changes_total: counter('Leaders that this peer has seen, one per term.'),
  coterie_elections_total: counter('Elections in which this peer was a candidate.'),
  coterie_feature_level: gauge('The active feature level of the cluster.'),
  coterie_members: gauge('Members of the cluster, by role.'),
  coterie_member_down: gauge('1 if this peer considers the member unresponsive.'),
  coterie_replication_lag_entries: gauge('Committed entries that the member has not acknowledged. Leader only.'),
  coterie_snapshots_total: counter('Snapshot transfers, by result.'),

  coterie_proposals_total: counter('Finished writes of this process and its remote clients, by result.'),
  coterie_proposals_pending: gauge('Writes of this process that are queued or in flight.'),
  coterie_commit_duration_seconds: histogram('Time from appending a batch of entries until it is committed.'),
  coterie_wal_fsync_duration_seconds: histogram('Time from appending a batch of entries until it is on disk.'),
  coterie_wal_backlog_bytes: gauge('Bytes in the write-ahead log that are not on disk yet.'),
  coterie_commit_index: gauge('The index of the last committed entry.'),
  coterie_applied_index: gauge('The index of the last applied entry.'),
  coterie_apply_lag_entries: gauge('Committed entries that this peer has not applied.'),
  coterie_reads_total: counter('Reads of this process and its remote clients, by operation and consistency.'),
  coterie_read_failures_total: counter('Reads that this peer could not serve at the requested consistency.'),

  coterie_revision: gauge('The current revision of the store.'),
  coterie_compact_revision: gauge('The revision up to which history is compacted.'),
  coterie_quota_bytes: gauge('The limit of a quota. The empty prefix is the whole store.'),
  coterie_quota_used_bytes: gauge('The live bytes under a quota. The empty prefix is the whole store.'),
  coterie_checkpoints_total: counter('Checkpoints written to disk.'),
  coterie_checkpoint_lag_entries: gauge('Applied entries that are not in a checkpoint yet.'),
  coterie_memory_budget_bytes: gauge('The option memoryBytes, or its default.'),
  coterie_memory_used_bytes: gauge('The memory of each part of the budget, and of the keys with a TTL.'),
  coterie_data_dir_bytes: gauge('The size of the files in the data directory.'),
  coterie_disk_available_bytes: gauge('Free space on the file system of the data directory.'),
  coterie_disk_size_bytes: gauge('The size of the file system of the data directory.'),
  coterie_disk_full: gauge('1 while the member waits for disk space or file descriptors.'),
  coterie_diverged: gauge('1 while writes are refused because no majority agrees on the state.'),
  coterie_other_cluster_peers: gauge('Peers that belong to another cluster with the same id.'),
  coterie_watches: gauge('Open watches on this peer.'),
  coterie_leases: gauge('Leases in the cluster.'),
  coterie_sessions: gauge('Write sessions in the cluster.'),
  coterie_backup_last_success_timestamp_seconds: gauge('When the last scheduled backup was taken. 0 before the first.'),
  coterie_backup_due_timestamp_seconds: gauge('The first scheduled time that has no backup yet.'),

  coterie_clients: gauge('Remote clients connected to this peer.'),
  coterie_connections_refused_total: counter('Incoming connections refused by a limit, by TLS or by authentication.'),
  coterie_certificate_expiry_timestamp_seconds: gauge('When a certificate of this peer expires, as a Unix time.'),
  coterie_event_loop_delay_seconds: histogram('How late a periodic timer fires in the thread of the engine.'),

  coterie_channel_messages_total: counter('Messages that were published through this peer, or delivered by it.'),
  coterie_channel_bytes_total: counter('The size of the values of those messages.'),
  coterie_channel_gaps_total: counter('Breaks in the messages from a member, and dropped queues of slow subscribers.'),

  coterie_lock_waits_total: counter('Finished waits for a lock or a leadership, by kind and result.'),
  coterie_lock_wait_duration_seconds: histogram('Time spent waiting for a lock or a leadership.'),
  coterie_lock_waiters: gauge('Calls that are waiting for a lock or a leadership.'),
  coterie_locks_lost_total: counter('Locks and leaderships that ended without a release by their holder.'),
  coterie_cron_runs_total: counter('Finished cron runs, by job and result.'),
  coterie_cron_run_duration_seconds: histogram('The duration of cron runs.'),
  coterie_cron_suspended: gauge('1 while a cron job skips runs, because its record is in the future.'),
  coterie_queue_attempts_total: counter('Finished job attempts, by queue and result.'),
  coterie_queue_attempt_duration_seconds: histogram('The duration of job attempts.'),
  coterie_queue_jobs_failed_total: counter('Jobs that were stored as failed.'),
  coterie_queue_jobs_lost_total: counter('Jobs that a worker lost with its lease.'),
  coterie_queue_jobs: gauge('Jobs in a queue by state, at the last call of counts().'),
  coterie_registry_calls_total: counter('Finished calls to registered services, by service and result.'),
  coterie_registry_call_duration_seconds: histogram('The duration of calls to registered services, with retries.'),
  coterie_config_version: gauge('The lowest release version that the clients of a namespace use.'),
  coterie_config_stale: gauge('1 if a client of the namespace may be using an outdated release.'),
};

type Catalog = typeof catalog;

/** The series of some metrics, before they are described. */
export type Readings = {
  readonly [Name in keyof Catalog]?: Catalog[Name]['type'] extends 'histogram'
    ? readonly (HistogramValue & { readonly labels: MetricLabels })[]
    : readonly { readonly labels: MetricLabels; readonly value: number }[];
};

/** One series of a counter or gauge. */
export function sample(
  value: number | boolean,
  labels: MetricLabels = {},
): { readonly labels: MetricLabels; readonly value: number } {
  return { labels, value: Number(value) };
}

/** Every metric of the catalog, with its series from `readings` or else from `known`. */
export function describe(readings: Readings, known: Readonly<Record<string, Metric>> = {}): Record<string, Metric> {
  const metrics: Record<string, Metric> = {};
  for (const [name, description] of Object.entries(catalog)) {
    const samples = readings[name as keyof Catalog] ?? known[name]?.samples ?? [];
    metrics[name] = { ...description, samples } as Metric;
  }
  return metrics;
}
