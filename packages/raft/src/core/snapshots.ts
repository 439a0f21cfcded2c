import { acknowledge } from './answers.js';
import { commitWithoutAppend } from './election.js';
import type { NodeId, SnapshotMeta } from './messages.js';
import { stepDown } from './role-change.js';
import type { CoreState } from './state.js';
import { traceRestored, traceSnapshot } from './trace.js';

/**
 * Makes a received snapshot, which is durable but not installed, the start of the log.
 *
 * No later entry is applied before its mark is durable: a member whose state machine is at the snapshot, but whose log
 * has no mark, could not restart (etcd #10219). A snapshot whose configuration lacks this member is accepted too,
 * because it is taken at a checkpoint, and the entry that added this member may come later.
 *
 * @returns false if the log already has that state
 */
export function restoreSnapshot(s: CoreState, meta: SnapshotMeta, from: NodeId): boolean {
  const { log } = s;
  // A leader's log is never behind another member's snapshot.
  if (s.role === 'leader') return false;
  traceSnapshot(s, 'Receive', from, meta.index);
  if (meta.index <= log.commit) {
    acknowledge(s, from, log.commit);
    return false;
  }
  if (log.matches(meta.index, meta.term)) {
    // The log has the entries, and only the commit index was behind. Restoring would discard the entries after them.
    commitWithoutAppend(s, meta.index);
    acknowledge(s, from, log.commit);
    return false;
  }
  if (s.role !== 'follower') stepDown(s);
  s.durability.replaced();
  log.restore(meta.index, meta.term);
  s.withheld = undefined;
  s.outbox.stageSnapshot(meta);
  traceRestored(s, meta);
  acknowledge(s, from, meta.index);
  return true;
}

/**
 * Activates a snapshot's configuration once its mark is durable and it is installed. Until then, the state machine may
 * still apply earlier changes, which need the earlier configuration.
 */
export function snapshotDurable(s: CoreState, meta: SnapshotMeta): void {
  s.outbox.snapshotDurable();
  s.log.applied = Math.max(s.log.applied, meta.index);
  s.members.switchTo(meta.conf, s.log.lastIndex);
  s.confIndex = meta.index;
}
