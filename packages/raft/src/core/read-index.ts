import type { Index, NodeId } from './messages.js';
import type { ReadState } from './ready.js';
import type { CoreState } from './state.js';

/** The limit on pending reads per member, including forwarded ones. */
export const pendingReadsMax = 65_536;

function refused(token: number): ReadState {
  return { token };
}

/** Queues a local read. The result comes in a Ready, without an index if the read was refused. */
export function readIndex(s: CoreState, token: number): void {
  const { reads, outbox } = s;
  if (reads.count >= pendingReadsMax) {
    outbox.reads.push(refused(token));
  } else if (s.role === 'leader') {
    reads.waiting.push({ to: 0, token });
  } else if (s.role === 'follower' && s.leader !== 0) {
    const context = reads.makeContext();
    reads.forwarded.set(context, token);
    s.send({ type: 'readIndex', group: s.config.group, from: s.id, to: s.leader, term: s.term, context });
  } else {
    outbox.reads.push(refused(token));
  }
}

/** Queues a forwarded read. The sender's term does not matter, only that this member leads now. */
export function onReadIndex(s: CoreState, from: NodeId, context: number): void {
  if (s.role === 'leader' && s.reads.count < pendingReadsMax) s.reads.waiting.push({ to: from, token: context });
  else respond(s, from, context, undefined);
}

/**
 * Accepts a response only from the current leader, and only for a request of this term: `dropReads` refuses all
 * forwarded reads as soon as the term or the leader changes.
 */
export function onReadIndexResponse(s: CoreState, from: NodeId, context: number, index: Index | undefined): void {
  if (from !== s.leader || s.role !== 'follower') return;
  const { reads } = s;
  const token = reads.forwarded.get(context) ?? reads.forwardedBefore.get(context);
  if (token === undefined) return;
  reads.forwarded.delete(context);
  reads.forwardedBefore.delete(context);
  s.outbox.reads.push(index === undefined ? refused(token) : { token, index });
}

/** Whether a round can begin. Called on drain, so that all reads of an event-loop iteration share one round. */
export function readRoundDue(s: CoreState): boolean {
  const { reads } = s;
  return reads.waiting.length > 0 && reads.inRound.length === 0 && s.role === 'leader' && s.log.commit >= s.termStart;
}

/** Begins the next round. The caller sends heartbeats with the returned position. */
export function beginReadRound(s: CoreState): number {
  const { reads } = s;
  reads.inRound = reads.waiting;
  reads.waiting = [];
  reads.roundIndex = s.log.commit;
  reads.roundPosition = nextPosition(s);
  return reads.roundPosition;
}

/**
 * The context of a tick's heartbeats. They repeat the position of the round in flight, so that a lost heartbeat only
 * delays its reads. Renewing a lease needs a new position on each tick. Its response also confirms the round, because
 * it was sent later.
 */
export function heartbeatContext(s: CoreState): number {
  if (s.takesLeases) return nextPosition(s);
  return s.reads.inRound.length > 0 ? s.reads.roundPosition : 0;
}

function nextPosition(s: CoreState): number {
  const { reads, outbox } = s;
  reads.position++;
  outbox.position = reads.position;
  const self = s.members.get(s.id);
  if (self !== undefined) {
    self.readAck = reads.position;
    self.promiseAck = reads.position;
  }
  return reads.position;
}

/** Answers the round in flight if a quorum has confirmed it. */
export function maybeFinishReadRound(s: CoreState): void {
  const { reads } = s;
  if (reads.inRound.length === 0 || !s.members.readConfirmed(reads.roundPosition)) return;
  const index = reads.roundIndex;
  for (const { to, token } of reads.inRound) {
    if (to === 0) s.outbox.reads.push({ token, index });
    else respond(s, to, token, index);
  }
  reads.inRound = [];
}

/**
 * Refuses all pending reads, because the leader or the term changed. Members that forwarded reads detect that
 * themselves.
 */
export function dropReads(s: CoreState): void {
  const { reads, outbox } = s;
  for (const { to, token } of reads.inRound) if (to === 0) outbox.reads.push(refused(token));
  for (const { to, token } of reads.waiting) if (to === 0) outbox.reads.push(refused(token));
  reads.inRound = [];
  reads.waiting = [];
  refuseAll(s, reads.forwardedBefore);
  refuseAll(s, reads.forwarded);
  reads.forwardedElapsed = 0;
}

/** Refuses forwarded reads after one to two election timeouts, because the request or its response may be lost. */
export function tickForwardedReads(s: CoreState): void {
  const { reads } = s;
  if (reads.forwarded.size === 0 && reads.forwardedBefore.size === 0) return;
  if (++reads.forwardedElapsed < s.config.electionTicks) return;
  reads.forwardedElapsed = 0;
  refuseAll(s, reads.forwardedBefore);
  const emptied = reads.forwardedBefore;
  reads.forwardedBefore = reads.forwarded;
  reads.forwarded = emptied;
}

function refuseAll(s: CoreState, forwarded: Map<number, number>): void {
  for (const token of forwarded.values()) s.outbox.reads.push(refused(token));
  forwarded.clear();
}

function respond(s: CoreState, to: NodeId, context: number, index: Index | undefined): void {
  s.send({
    type: 'readIndexResponse',
    group: s.config.group,
    from: s.id,
    to,
    term: s.term,
    context,
    ...(index === undefined ? {} : { index }),
  });
}
