import type { LogPoint } from './log.js';
import type { Index, Message, NodeId } from './messages.js';
import type { CoreState } from './state.js';

/** Acknowledges all entries up to `index`. The response is sent once they are durable. */
export function acknowledge(s: CoreState, to: NodeId, index: Index): void {
  s.sendAfterDurable({
    type: 'appendResponse',
    group: s.config.group,
    from: s.id,
    to,
    term: s.term,
    index,
    reject: false,
  });
}

/** Rejects the append after `index` (Raft §5.3). It waits for the disk, so it overtakes no earlier acknowledgement. */
export function rejectAppend(s: CoreState, to: NodeId, index: Index, hint: LogPoint): void {
  s.sendAfterDurable({
    type: 'appendResponse',
    group: s.config.group,
    from: s.id,
    to,
    term: s.term,
    index,
    reject: true,
    rejectHint: hint.index,
    logTerm: hint.term,
  });
}

/**
 * Reports the current term to the sender of an outdated message, if it might never learn of it otherwise (Raft §5.1).
 *
 * Example: this member reached term 6 during a partition, and the others still follow a leader of term 5. With
 * `checkQuorum` or `preVote`, its vote requests do not raise their term, so only this response lets it rejoin. Index 0
 * claims nothing about its log.
 */
export function reportLaterTerm(s: CoreState, { type, from }: Message): void {
  const { group, checkQuorum, preVote } = s.config;
  const head = { group, from: s.id, to: from, term: s.term };
  if (type === 'preVote') {
    s.sendAfterDurable({ ...head, type: 'preVoteResponse', reject: true });
  } else if ((type === 'append' || type === 'heartbeat') && (checkQuorum || preVote)) {
    s.sendAfterDurable({ ...head, type: 'appendResponse', index: 0, reject: false });
  }
}

/**
 * Applies backpressure: a follower withholds its acknowledgement while its state machine lags. The leader's window then
 * fills and it stops sending. Otherwise the leader's whole log would pile up in the follower's memory.
 *
 * Only committed entries count, because they are applied even without the acknowledgement. Counting the others would
 * deadlock entries that need this acknowledgement to commit.
 */
export function acknowledgeOrWithhold(s: CoreState, to: NodeId, index: Index): void {
  if (keepsPace(s)) acknowledge(s, to, index);
  else s.withheld = { to, index: Math.max(index, s.withheld?.index ?? 0) };
}

/** Sends the withheld acknowledgement once the state machine has caught up. */
export function releaseWithheld(s: CoreState): void {
  const { withheld } = s;
  if (withheld === undefined || !keepsPace(s)) return;
  s.withheld = undefined;
  acknowledge(s, withheld.to, withheld.index);
}

function keepsPace({ config, log }: CoreState): boolean {
  return log.unapplied <= (config.maxUnappliedBytes ?? Number.POSITIVE_INFINITY);
}
