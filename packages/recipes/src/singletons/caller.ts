import { CoterieError } from '@coterie/errors';
import { handOverTrace, type TraceContext } from '@coterie/kv';
import { startIdleTimer } from '../kernel/background.js';
import type { Call } from '../kernel/call.js';
import { leaseIsGone, mayBeApplied } from '../kernel/errors.js';
import { pauseOf } from '../kernel/pacing.js';
import { failureOf, rejectLater } from '../kernel/peer-failure.js';
import { SessionWait, type Session } from '../kernel/session.js';
import { sessionsMax } from '../kernel/sessions.js';
import { isClosing, leaderWaitMsOf } from '../kernel/task-scope.js';
import { until, type Entries, type UntilOptions } from '../kernel/until.js';
import type { Answer } from './answer.js';
import { asUnknown, keysOf, leaderLost, type CallRecord, type Request, type Service } from './service.js';

/**
 * Calls a method through the store: writes a request, and waits for a leader's answer. The call's keys are removed
 * however the wait ends.
 *
 * @param trace the caller's trace context. It reaches the leader without being stored.
 * @throws CoterieError ERR_LEADER_LOST, ERR_TIMEOUT, ERR_ABORTED, ERR_SESSION_EXPIRED, ERR_CLOSED; the errors of any
 *   write
 */
export async function callLeader(
  service: Service,
  request: Request,
  call: Call,
  trace?: TraceContext,
): Promise<Answer> {
  const [{ kv, sessions, name }, { clock }] = [service, service.sessions];
  const failure = failureOf(kv);
  if (failure !== undefined) return rejectLater(kv, failure, 'not-applied');
  for (let attempt = 1; ; attempt++) {
    const session = await call.wait(sessions.open());
    await pauseOf(kv);
    // The next attempt rejects with ERR_CLOSED.
    if (session.closing) continue;
    if (!session.held) {
      // The store may still take the request, and the method would run for a caller who was told that it failed.
      if (attempt < sessionsMax) continue;
      const message = `${name}: '${request.method}': the store's response time exceeds the session's ttlMs`;
      throw new CoterieError('ERR_SESSION_EXPIRED', { message, outcome: 'not-applied' });
    }
    const id = session.nextId();
    const waiting = new SessionWait((why) => {
      const message = `${name}: '${request.method}': ${why ?? 'the store is closing'}`;
      const code = why === undefined ? 'ERR_CLOSED' : 'ERR_SESSION_EXPIRED';
      return new CoterieError(code, { message, outcome: 'unknown' });
    });
    session.enter(id, waiting);
    const progress = { hasBegun: false };
    const giveUp = (): unknown => progress.hasBegun || waiting.stop();
    // All candidates may have closed too. Waiting for a new one would use up the time of the remaining hooks.
    const timer = isClosing(kv) ? startIdleTimer(clock, giveUp, leaderWaitMsOf(kv)) : undefined;
    let sent = false;
    try {
      const put = handOverTrace(trace, () =>
        kv.put(keysOf(service, id).request, request, { ...call.rest(), lease: session.lease }),
      );
      const { revision: minRevision } = await (timer === undefined ? put : Promise.race([put, waiting.end]));
      sent = true;
      const following: UntilOptions = { lost: waiting.end, minRevision, outcome: 'unknown' };
      return await answered(service, id, request.method, following, call, progress);
    } catch (error) {
      sent ||= mayBeApplied(error);
      if (leaseIsGone(error) && attempt < sessionsMax) {
        // The store noticed the expiry before this process did.
        session.expire();
        continue;
      }
      throw sent ? asUnknown(error) : error;
    } finally {
      if (timer !== undefined) clock.clearInterval(timer);
      leave(session, service, id, sent);
    }
  }
}

function leave(session: Session, service: Service, id: string, sent: boolean): void {
  session.leave(id);
  if (sent) session.remove(service.kv.op.delete({ prefix: keysOf(service, id).all }));
}

async function answered(
  service: Service,
  id: string,
  method: string,
  following: UntilOptions,
  call: Call,
  progress: { hasBegun: boolean },
): Promise<Answer> {
  const keys = keysOf(service, id);
  const look = (entries: Entries<CallRecord>): { answer: Answer | undefined } | undefined => {
    const answer = entries.get(keys.answer);
    if (answer !== undefined) return { answer: answer.value as Answer };
    const request = entries.get(keys.request)?.value as Request | undefined;
    if (request === undefined) return { answer: undefined };
    // A closing leader can hand the call back.
    progress.hasBegun = request.begun !== undefined;
    return progress.hasBegun && !entries.has(keys.serving) ? { answer: undefined } : undefined;
  };
  const { kv, sessions, name } = service;
  const { answer } = await until(kv, { prefix: keys.all }, look, call, sessions.clock, following);
  if (answer === undefined) throw leaderLost(name, method);
  return answer;
}
