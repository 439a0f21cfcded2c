import type { ConfState, NodeId } from '@coterie/raft';
import type { Member } from '../network/member-record.js';
import { isJoining, tookAddressOf } from './member-states.js';

/** With this many voters, one can go down. */
export const tolerantVoters = 3;

/**
 * Whether a member has finished joining or returning, so that an operator may take the next member down.
 *
 * While a previous id of its name is in the configuration, the quorum counts a vote that is lost. Only the
 * configuration is used here, so the answer is the same under any leader.
 *
 * @param members the applied configuration's records
 */
export function hasFinishedJoining(id: NodeId, members: readonly Member[], conf: ConfState): boolean {
  const own = members.find((member) => member.id === id);
  if (own === undefined || conf.votersOutgoing.length > 0) return false;
  if (members.some((member) => member.name === own.name && member.id < id)) return false;
  if (displacedVoter(id, members, conf) !== undefined) return false;
  const voter = conf.voters.includes(id);
  // Records that 0.3.0 stored may have stale marks, so they count only while the vote is missing for safety.
  if (!voter && (own.leaving ?? own.returning) === true && conf.voters.length < tolerantVoters) return false;
  return !isJoining({ ...own, voter });
}

/** An older voter whose address this member took. Its vote is lost too, unless it reports a new address. */
export function displacedVoter(id: NodeId, members: readonly Member[], conf: ConfState): Member | undefined {
  const own = members.find((member) => member.id === id);
  return own && members.find((m) => m.name !== own.name && conf.voters.includes(m.id) && tookAddressOf(own, m));
}
