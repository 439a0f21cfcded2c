import type { AnyKv, AnyOp, Compare } from '@coterie/kv';
import type { Call } from '../kernel/call.js';
import { leaseIsGone, mayBeApplied } from '../kernel/errors.js';
import { Holding } from '../kernel/holding.js';
import { paced, pauseOf } from '../kernel/pacing.js';
import { ticketsOf, type Queue } from '../kernel/queue.js';
import { retry, type Loop } from '../kernel/retry.js';
import type { Sessions } from '../kernel/sessions.js';
import { wallTime } from '../kernel/system-clock.js';

/** The write that makes a run this process's, besides its entry in `runs`. */
export interface RunClaim {
  readonly runs: Queue;
  /** When the run was due. */
  readonly at: number;
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- of any view
  readonly compare: readonly Compare<any, any>[];
  readonly success: readonly AnyOp[];
}

/**
 * Claims a run. Once the write may be applied, it is repeated until its outcome is known or the session ends, even if
 * the job closes. Other processes would take an abandoned claim for a run that has crashed.
 *
 * @returns undefined if another process was first
 */
export async function claimRun(
  view: AnyKv,
  sessions: Sessions,
  { runs, at, compare, success }: RunClaim,
  call: Call,
  loop: Loop,
): Promise<Holding | undefined> {
  const [kv, session] = [ticketsOf(view), await call.wait(sessions.open())];
  const [{ lease }, id] = [session, session.nextId()];
  const [{ signal }, key] = [lease, runs.prefix + id];
  const ticket = { data: at, member: sessions.member, at: Math.floor(wallTime(sessions.clock)) };
  let isInDoubt = false;
  const isFatal = (error: unknown): boolean => {
    if (leaseIsGone(error)) session.expire();
    return !(isInDoubt ||= mayBeApplied(error));
  };
  const write = async (): Promise<number | undefined> => {
    if (session.isExpiring) await lease.renew();
    const entry = kv.op.put(key, ticket, { lease });
    const done = await kv.txn({ compare, success: [entry, ...success], failure: [kv.op.get(key)] }, { signal });
    return done.succeeded ? done.revision : done.results[0]?.createRevision;
  };
  session.listen(kv);
  const token = await paced(kv, call, () => retry({ ...loop, signal, isFatal }, write));
  // One commit can hold the claims of thousands of jobs.
  await pauseOf(kv);
  return token === undefined ? undefined : new Holding(kv, session, runs.name, { id, keys: [key], token });
}
