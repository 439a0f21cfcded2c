import type { Message, NodeId } from './messages.js';
import type { Member } from './member.js';
import { offer } from './replication.js';
import type { CoreState } from './state.js';

type TransferLeader = Message & { readonly type: 'transferLeader' };

/**
 * Starts a leadership transfer (thesis §3.10). `to` is brought up to date first, and proposals are refused meanwhile.
 * The transfer is aborted after one election timeout. A follower forwards the request to its leader.
 *
 * @param to 0 for the most suitable voter
 * @returns whether a transfer was started or requested
 */
export function transferLeadership(s: CoreState, to: NodeId): boolean {
  if (s.role !== 'leader') return askLeader(s, to);
  const member = to === 0 ? bestSuccessor(s) : s.members.get(to);
  if (member === undefined || member.learner || member.id === s.id) return false;
  // Repeating a request does not extend the deadline. A request for another target replaces the first.
  if (s.transferee === member.id) return true;
  s.transferee = member.id;
  s.transferElapsed = s.transferExtension = 0;
  if (member.match === s.log.lastIndex) sendTimeoutNow(s, member.id);
  else offer(s, member, 'forced');
  return true;
}

/** Best effort: the leader may refuse, or be gone. */
function askLeader(s: CoreState, target: NodeId): boolean {
  if (s.role !== 'follower' || s.leader === 0 || target === s.leader) return false;
  if (target !== 0 && !s.members.isVoter(target)) return false;
  s.send({ type: 'transferLeader', group: s.config.group, from: s.id, to: s.leader, term: s.term, target });
  return true;
}

/**
 * Ignores requests during a transfer. Several members may request leadership at once, and if all campaigned, none would
 * win. They can retry.
 */
export function onTransferLeader(s: CoreState, message: TransferLeader): void {
  if (s.role === 'leader' && s.transferee === 0 && s.members.get(message.from) !== undefined)
    transferLeadership(s, message.target);
}

/** Prefers active voters, then those with all committed entries, then a higher priority, then a longer log. */
function bestSuccessor(s: CoreState): Member | undefined {
  const before = (a: Member, b: Member): boolean => {
    if (a.active !== b.active) return a.active;
    const [aCaughtUp, bCaughtUp] = [a.match >= s.log.commit, b.match >= s.log.commit];
    if (aCaughtUp !== bCaughtUp) return aCaughtUp;
    return aCaughtUp && a.priority !== b.priority ? a.priority > b.priority : a.match > b.match;
  };
  let best: Member | undefined;
  for (const member of s.members.all) {
    if (member.id === s.id || !s.members.isVoter(member.id)) continue;
    if (best === undefined || before(member, best)) best = member;
  }
  return best;
}

/**
 * A leader that votes only in the outgoing half transfers leadership before the joint configuration ends. Otherwise it
 * would be the first to learn of the commit, and step down. If it then crashed before the others learned of it, they
 * would still need the outgoing half, which may have no majority without it (etcd issue 10563).
 *
 * If no voter can take over immediately, or a transfer has already failed, the change is proposed anyway.
 *
 * @returns whether a transfer has begun
 */
export function handOverBeforeLeaving(s: CoreState): boolean {
  const { conf } = s.members;
  if (s.sentTimeoutNow || !conf.votersOutgoing.includes(s.id) || conf.voters.includes(s.id)) return false;
  let best: Member | undefined;
  for (const member of s.members.all) {
    if (!conf.voters.includes(member.id) || !member.active || member.match < s.log.commit) continue;
    if (best === undefined || member.match > best.match) best = member;
  }
  return best !== undefined && transferLeadership(s, best.id);
}

/** The deadline has its own counter, so that repeated transfers cannot postpone the quorum check. */
export function tickTransfer(s: CoreState): void {
  if (s.transferee !== 0 && ++s.transferElapsed >= s.config.electionTicks + s.transferExtension) s.transferee = 0;
}

/**
 * Tells the transferee to campaign once it has the whole log. If the rest is in transit, its progress extends the
 * transfer, by at most two election timeouts.
 */
export function maybeHandOver(s: CoreState, member: Member): void {
  if (member.id !== s.transferee) return;
  if (s.config.slowLinks === true && member.next > s.log.lastIndex)
    s.transferExtension = Math.min(s.transferElapsed, 2 * s.config.electionTicks);
  if (member.match === s.log.lastIndex) sendTimeoutNow(s, member.id);
}

export function abortTransferToNonVoter(s: CoreState): void {
  if (s.transferee !== 0 && !s.members.isVoter(s.transferee)) s.transferee = 0;
}

function sendTimeoutNow(s: CoreState, to: NodeId): void {
  s.sentTimeoutNow = true;
  s.send({ type: 'timeoutNow', group: s.config.group, from: s.id, to, term: s.term });
}
