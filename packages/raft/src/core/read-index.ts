import type { Index, NodeId, Term } from './messages.js';
import type { ReadState } from './ready.js';
import type { CoreState } from './state.js';

/** The limit on pending reads per member, including forwarded ones. */
export const pendingReadsMax = 65_536;

/** The limit on a leader's rounds in flight. Further reads share the next round, which keeps batches large. */
export const readRoundsMax = 4;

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

/**
 * Answers or queues a forwarded read.
 *
 * A request shows that its sender was in `term` after its reads began, which is all that a heartbeat response would
 * show. So if the sender and this leader are a quorum, it needs no round
 * (docs/internals/adr/0012-linearizable-reads.md). It may be delayed or replayed, so it must not count for any other
 * read, a lease or the quorum check.
 */
export function onReadIndex(s: CoreState, from: NodeId, context: number, term: Term): void {
  if (term === s.term && leadsWithCommit(s) && s.members.areQuorum(s.id, from)) {
    respond(s, from, context, s.log.commit);
  } else if (s.role === 'leader' && s.reads.count < pendingReadsMax) {
    s.reads.waiting.push({ to: from, token: context });
  } else {
    respond(s, from, context, undefined);
  }
}

/** A leader's commit index covers all earlier terms only once an entry of its own term is committed (Raft §8). */
function leadsWithCommit(s: CoreState): boolean {
  return s.role === 'leader' && s.log.commit >= s.termStart && !s.readsHeld;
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
  return reads.waiting.length > 0 && reads.rounds.length < readRoundsMax && leadsWithCommit(s);
}

/** Begins the next round. The caller sends heartbeats with the returned position. */
export function beginReadRound(s: CoreState): number {
  const { reads } = s;
  reads.rounds.push({ waiters: reads.waiting, index: s.log.commit, position: nextPosition(s) });
  reads.waiting = [];
  return reads.position;
}

/**
 * The context of a tick's heartbeats. They repeat the position of the newest round, so that a lost heartbeat only
 * delays its reads. Renewing a lease needs a new position on each tick. Its response also confirms the round, because
 * it was sent later.
 */
export function heartbeatContext(s: CoreState): number {
  if (s.takesLeases) return nextPosition(s);
  return s.reads.rounds.at(-1)?.position ?? 0;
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

/** Answers the rounds that a quorum has confirmed. A response also confirms the rounds that began before its own. */
export function maybeFinishReadRound(s: CoreState): void {
  const { rounds } = s.reads;
  while (rounds.length > 0 && s.members.readConfirmed(rounds[0]!.position)) {
    const { waiters, index } = rounds.shift()!;
    for (const { to, token } of waiters) {
      if (to === 0) s.outbox.reads.push({ token, index });
      else respond(s, to, token, index);
    }
  }
}

/**
 * Refuses all pending reads, because the leader or the term changed. Members that forwarded reads detect that
 * themselves.
 */
export function dropReads(s: CoreState): void {
  const { reads, outbox } = s;
  const pending = [...reads.rounds.flatMap((round) => round.waiters), ...reads.waiting];
  for (const { to, token } of pending) if (to === 0) outbox.reads.push(refused(token));
  reads.rounds = [];
  reads.waiting = [];
  refuseAll(s, reads.forwardedBefore);
  refuseAll(s, reads.forwarded);
  reads.forwardedElapsed = 0;
}

/** Refuses forwarded reads after one to two election timeouts, because the request or its response may be lost. */
export function tickForwardedReads(s: CoreState): void {
  const { reads } = s;
  if (reads.forwarded.size === 0 && reads.forwardedBefore.size === 0) return;
  if (++reads.forwardedElapsed < s.config.electionTicks * (s.config.slowLinks === true ? 10 : 1)) return;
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
