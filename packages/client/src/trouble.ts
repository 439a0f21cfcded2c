import { CoterieError, hasCode } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import { describeFirstWait, describeLag } from '@coterie/system';
import type { MemberPool } from './member-pool.js';
import { hasStopped } from './member-reports.js';

/** How often {@link troubleCheck} is to run. */
export const checkMs = 1_000;
/** An election or a takeover takes less. */
const lastingMs = 10_000;

const notJoinedText =
  'has not joined a cluster yet: start the other members. If none has data, each must list all of them in cluster.peers';

/** Why the client cannot reach a leader, as far as it knows. */
function troubleOf({ outage, report }: MemberPool): string | undefined {
  if (report !== undefined && hasStopped(report) && report.state !== 'closed')
    return `the state of '${report.name}' is '${report.state}'${outage === undefined ? '' : `, and ${outage.message}`}`;
  if (outage !== undefined || report === undefined || report.leader !== undefined) return outage?.message;
  const problems = report.problems?.map(({ name, url, message }) => `; '${name}' (${url}): ${message}`).join('') ?? '';
  const wait = report.state === 'starting' ? `; ${describeFirstWait(report.name)}` : '';
  return `'${report.name}' ${report.history === null ? notJoinedText : 'has no leader'}${wait}${problems}`;
}

/** Adds the cause to the error of a call that timed out. Any other error is returned as it is. */
export function withCause(error: unknown, pool: MemberPool): unknown {
  const timedOut = hasCode(error, 'ERR_TIMEOUT') || hasCode(error, 'ERR_NO_LEADER');
  // An immediate refusal says nothing about the member's speed.
  if (!timedOut && !(hasCode(error, 'ERR_OVERLOADED') && error.reason === 'deadline')) return error;
  const { report, outage } = pool;
  // The member's own error may name its lag already.
  const lag = report?.lags === true && error.lagEntries === undefined ? describeLag(report.name) : undefined;
  const trouble = timedOut ? (troubleOf(pool) ?? report?.noSpace ?? lag) : lag;
  const problems = pool.current && report?.problems;
  const { code, message, outcome, lagEntries } = error;
  // The member's own error has the problems already.
  if (trouble === undefined || message.includes(trouble) || 'problems' in error) return error;
  const reason = error.reason ?? (code === 'ERR_NO_LEADER' && hasCode(outage, code) ? outage.reason : undefined);
  const known = { cause: error, ...(outcome && { outcome }), ...(problems && { problems }) };
  const details = { ...(reason && { reason }), ...(lagEntries && { lagEntries }) };
  return new CoterieError(code, {
    ...known,
    ...details,
    message: trouble.includes(message) ? trouble : `${message}; ${trouble}`,
  });
}

/**
 * Returns a check that warns while trouble lasts.
 *
 * @param logger drops the repeats
 * @param home the address of a member that warns of its own trouble
 */
export function troubleCheck(pool: MemberPool, logger: Logger, home: string | undefined): () => void {
  let lastedMs = 0;
  return () => {
    const { outage, current, seeking } = pool;
    if (outage?.code === 'ERR_UNAUTHENTICATED')
      logger.warn({ warning: 'REFUSED', error: outage.message }, 'a member refuses this client');
    // An idle client has no connection either.
    const isTrying = current === undefined ? seeking || outage?.code === 'ERR_INVALID_ARGUMENT' : current.url !== home;
    const error = isTrying ? troubleOf(pool) : undefined;
    lastedMs = error === undefined ? 0 : lastedMs + checkMs;
    if (lastedMs >= lastingMs) logger.warn({ warning: 'NO_QUORUM', error }, 'this process reaches no quorum');
  };
}
