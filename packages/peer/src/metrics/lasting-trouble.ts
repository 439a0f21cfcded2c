import type { Logger } from '@coterie/kv';
import { clearInterval, describeShortage, setInterval } from '@coterie/system';
import type { PeerStatus, ProblemReason, StopReason } from '../api/engine.js';
import type { PeerProblems } from '../network/peer-problems.js';

/** What is watched. */
export interface Watched {
  status(): PeerStatus;
  /** See `RaftNode.lag`. */
  lag?(): number;
  readonly problems: PeerProblems;
  readonly stopped: Promise<StopReason>;
}

interface Trouble {
  readonly afterMs: number;
  readonly message: string;
  readonly fields: { readonly warning: string; readonly member: string; readonly error: string; isSlow?: boolean };
}

/** Checks are counted instead of time, so that a blocked event loop is not taken for an outage. */
const checkMs = 500;
/** An election or a restart takes less. */
const lastingMs = 10_000;
/** A member that stops during a handshake looks like a refusal until the next dial. */
const refusedMs = 3_000;
const refusals: readonly ProblemReason[] = ['not-admitted', 'tls', 'certificate'];

/** Warns of each condition that lasts, at every check. @param logger drops the repeats */
export function warnOfLastingTrouble(peer: Watched, logger: Logger): void {
  let lastedMs = new Map<string, number>();
  const check = (): void => {
    const before = lastedMs;
    lastedMs = new Map();
    for (const { afterMs, fields, message } of troublesOf(peer)) {
      const key = `${fields.warning} ${fields.member}`;
      lastedMs.set(key, (before.get(key) ?? 0) + checkMs);
      if (lastedMs.get(key)! >= afterMs) logger.warn(fields, message);
    }
  };
  const timer = setInterval(check, checkMs).unref();
  void peer.stopped.then(({ reason }) => {
    clearInterval(timer);
    const error = 'it was removed from the cluster, and can rejoin only with an empty data directory';
    // A shared peer's `leave()` is a `members.remove` from any process, so the member cannot know the intent.
    const remedy = 'If that was intended, as with leave(), stop the processes that still use this member';
    if (reason === 'removed')
      logger.warn({ warning: 'STOPPED', member: peer.status().name, error, remedy }, 'the peer has stopped serving');
  });
}

/** The conditions that cause a warning if they last. */
export function* troublesOf(peer: Watched): Generator<Trouble> {
  const { name, state, noSpace, members, problems = [] } = peer.status();
  if (noSpace !== undefined)
    yield {
      afterMs: 0,
      message: describeShortage(noSpace).begun,
      fields: { warning: 'NO_SPACE', member: name, error: noSpace.message },
    };
  if (state === 'starting' || state === 'no-quorum') {
    const isSlow = problems.every(({ reason }) => reason === 'no-answer');
    const fields = { warning: 'NO_QUORUM', member: name, error: peer.problems.describe(), isSlow };
    yield { afterMs: lastingMs, message: 'there is no quorum', fields };
  }
  for (const { name: member, reason, message: error } of problems) {
    // Only the transport checks credentials. The membership protocol's `not-admitted` is a join that has to wait.
    if (refusals.includes(reason) && !peer.problems.isReported(member, reason))
      yield {
        afterMs: refusedMs,
        message: 'a secret or certificate is at fault',
        fields: { warning: 'REFUSED', member, error },
      };
    // A learner that was shut down remains a member until autopilot removes it.
    else if (state === 'ready' && members.find((each) => each.name === member)?.voter !== false)
      yield {
        afterMs: lastingMs,
        message: 'a member needs attention',
        fields: { warning: 'MEMBER', member, error, isSlow: reason === 'no-answer' },
      };
  }
}
