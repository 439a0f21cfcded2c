import type { RaftCore } from '../core/core.js';
import { nextConf } from '../core/membership.js';
import type { NodeId } from '../core/messages.js';
import type { ConfChange, CoreStatus, ProposeResult } from '../core/ready.js';

/**
 * Proposes a membership change. If it would remove or demote this leader, transfers leadership instead and refuses with
 * `transferring`. The caller can retry with the next leader.
 *
 * @param data the encoded `change`
 */
export function proposeChange(core: RaftCore, change: ConfChange, data: Uint8Array): ProposeResult {
  const successor = successorBefore(change, core.status());
  if (successor === undefined || !core.transferLeadership(successor)) return core.proposeConfChange(data);
  return { ok: false, reason: 'transferring', leader: core.id };
}

/**
 * The best successor, if the change removes or demotes the leader and must wait for a transfer.
 *
 * A change takes effect when it is applied, and the departing leader is the first to learn of its commit. If it then
 * stops, the others may still need its vote: of two members, the remaining one could never be elected (etcd issue
 * 10563). A leader that stays replicates the commit to all.
 *
 * @returns undefined if the leader stays, the change is invalid, or no current voter remains
 */
export function successorBefore(change: ConfChange, status: CoreStatus): NodeId | undefined {
  const { id, conf, progress, role } = status;
  const votes = new Set([...conf.voters, ...conf.votersOutgoing]);
  if (role !== 'leader' || !votes.has(id)) return undefined;
  const next = nextConf(conf, change);
  if (!next.ok || next.conf.voters.includes(id)) return undefined;
  const stay = progress.filter((each) => next.conf.voters.includes(each.id) && votes.has(each.id));
  const [best] = stay.sort((a, b) => Number(b.recentActive) - Number(a.recentActive) || b.match - a.match);
  return best?.id;
}
