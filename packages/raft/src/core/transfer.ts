import type { Message, NodeId } from './messages.js';
import type { Progress } from './progress.js';
import { sendAppend } from './replication.js';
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
  const progress = to === 0 ? bestSuccessor(s) : s.members.get(to);
  if (progress === undefined || progress.learner || progress.id === s.id) return false;
  // Repeating a request does not extend the deadline. A request for another target replaces the first.
  if (s.transferee === progress.id) return true;
  s.transferee = progress.id;
  s.transferElapsed = s.transferExtension = 0;
  if (progress.match === s.log.lastIndex) sendTimeoutNow(s, progress.id);
  else sendAppend(s, progress, true);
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
function bestSuccessor(s: CoreState): Progress | undefined {
  const before = (a: Progress, b: Progress): boolean => {
    if (a.recentActive !== b.recentActive) return a.recentActive;
    const [aCaughtUp, bCaughtUp] = [a.match >= s.log.commit, b.match >= s.log.commit];
    if (aCaughtUp !== bCaughtUp) return aCaughtUp;
    return aCaughtUp && a.priority !== b.priority ? a.priority > b.priority : a.match > b.match;
  };
  let best: Progress | undefined;
  for (const progress of s.members.all) {
    if (progress.id === s.id || !s.members.isVoter(progress.id)) continue;
    if (best === undefined || before(progress, best)) best = progress;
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
  let best: Progress | undefined;
  for (const progress of s.members.all) {
    if (!conf.voters.includes(progress.id) || !progress.recentActive || progress.match < s.log.commit) continue;
    if (best === undefined || progress.match > best.match) best = progress;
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
export function maybeHandOver(s: CoreState, progress: Progress): void {
  if (progress.id !== s.transferee) return;
  if (s.config.slowLinks === true && progress.next > s.log.lastIndex)
    s.transferExtension = Math.min(s.transferElapsed, 2 * s.config.electionTicks);
  if (progress.match === s.log.lastIndex) sendTimeoutNow(s, progress.id);
}

export function abortTransferToNonVoter(s: CoreState): void {
  if (s.transferee !== 0 && !s.members.isVoter(s.transferee)) s.transferee = 0;
}

function sendTimeoutNow(s: CoreState, to: NodeId): void {
  s.sentTimeoutNow = true;
  s.send({ type: 'timeoutNow', group: s.config.group, from: s.id, to, term: s.term });
}
