import { CoterieError, hasCode } from '@coterie/errors';
import type { Entry, Kv, RangeResult } from '@coterie/kv';
import type { Call } from './call.js';
import { leaseIsGone, lockLost, mayBeApplied } from './errors.js';
import { Holding, type Entries } from './holding.js';
import { lockMeterOf } from './meters.js';
import { paced, pauseOf, startsAtOnce } from './pacing.js';
import { viewOf } from './queue-view.js';
import { limitKey, type Queue, type Ticket } from './queue.js';
import { SessionWait, type Session } from './session.js';
import { sessionKeysMax, sessionsMax, type Sessions } from './sessions.js';
import { wallTime } from './system-clock.js';

/** A request to enter one or more queues. */
export interface Wanted {
  readonly kv: Kv<string, Ticket>;
  readonly sessions: Sessions;
  /** For messages. */
  readonly name: string;
  /** Several queues are held together or not at all. */
  readonly queues: readonly Queue[];
  readonly ticket: Omit<Ticket, 'member'>;
  /** There is one holder at a time, so `tryAcquire` need not enter a queue that has entries. */
  readonly exclusive?: boolean | undefined;
  /** Another process may move it to the end of the queue, where it keeps waiting. */
  readonly reenters?: boolean | undefined;
  /** It is a service's candidacy, which a closing store keeps for as long as hooks may call the service. */
  readonly isService?: boolean | undefined;
  /**
   * Receives another entry of the queue and the stored limit.
   * @throws to refuse the wait
   */
  readonly onEntered?: ((other: Ticket | undefined, limit: number | undefined) => void) | undefined;
}

/** `admittedAt` is the revision of the admission, if it had to wait. */
type Waiting = SessionWait & { admittedAt?: number };

interface Entered {
  readonly session: Session;
  readonly entries: Entries;
  /** Whether the queues were empty. */
  readonly alone: boolean;
}

/**
 * Enters the queues and waits to be admitted. Without contention, that takes one write.
 *
 * If the wait ends in any other way, entries that were or may have been written are removed, with as many retries as
 * needed.
 *
 * @throws CoterieError ERR_LOCK_LOST if the entry was removed during the wait; ERR_ABORTED, ERR_TIMEOUT, ERR_CLOSED;
 *   the errors of any write
 */
export async function acquire(wanted: Wanted, call: Call): Promise<Holding> {
  const { clock } = wanted.sessions;
  const meter = lockMeterOf(wanted.kv, wanted.queues[0]!.prefix);
  const startedMs = clock.now();
  let holding: Holding | undefined;
  meter?.beginWait();
  try {
    for (;;) {
      holding = await hold(wanted, (await enter(wanted, call, false))!, call, false);
      if (holding !== undefined) return holding;
      // Each repetition means that another candidate has led, and has moved this entry.
      if (wanted.reenters !== true) throw lockLost(wanted.name, 'its entry in the queue was removed');
    }
  } finally {
    meter?.endWait(holding !== undefined, clock.now() - startedMs);
  }
}

/**
 * Acquires only if that needs no waiting.
 *
 * @returns undefined otherwise; other processes see at most a short-lived entry
 * @throws CoterieError as `acquire`
 */
export async function tryAcquire(wanted: Wanted, call: Call): Promise<Holding | undefined> {
  const entered = await enter(wanted, call, wanted.exclusive === true);
  return entered && hold(wanted, entered, call, true);
}

/** A free lock usually has nothing to wait for, and then needs none of the promises of `occupy`. */
function hold(wanted: Wanted, entered: Entered, call: Call, once: boolean): Holding | Promise<Holding | undefined> {
  const { session, entries, alone } = entered;
  if (alone && !session.isExpiring && startsAtOnce(wanted.kv))
    return new Holding(wanted.kv, session, wanted.name, entries);
  return occupy(wanted, entered, call, (waiting) => alone || admit(wanted, entered, waiting, call, once));
}

/**
 * Enters the queues and waits for a custom condition instead of admission.
 *
 * @param ready resolves once the condition is met. `lost` rejects when the entries are or may be gone
 */
export async function enterUntil(
  wanted: Wanted,
  call: Call,
  ready: (entries: Entries, lost: Promise<never>) => Promise<void>,
): Promise<Holding> {
  const entered = (await enter(wanted, call, false))!;
  const holding = await occupy(wanted, entered, call, (waiting) => {
    guardWait(wanted, entered);
    return ready(entered.entries, waiting.end).then(() => true);
  });
  return holding!;
}

/** Ends a wait when one of its keys is deleted, in the cases where no queue view would report that. */
function guardWait({ kv }: Wanted, { session, entries }: Entered): void {
  session.guard(kv, { id: entries.id, keys: entries.keys, revision: entries.token });
}

const closing = (name: string): CoterieError =>
  new CoterieError('ERR_CLOSED', { message: `${name}: the store is closing`, outcome: 'not-applied' });

/**
 * Turns entries into a holding, or removes them.
 * @param ready resolves with whether they are admitted
 */
async function occupy(
  wanted: Wanted,
  { session, entries }: Entered,
  call: Call,
  ready: (waiting: Waiting) => boolean | Promise<boolean>,
): Promise<Holding | undefined> {
  const { kv, name } = wanted;
  const waiting: Waiting = new SessionWait((why) => (why === undefined ? closing(name) : lockLost(name, why)));
  if (wanted.isService === true) waiting.phase = 'services';
  session.enter(entries.id, waiting);
  try {
    if (await ready(waiting)) {
      // One change can admit thousands, whose work must not all start in one event-loop iteration.
      const pause = pauseOf(kv);
      if (pause !== undefined) await call.wait(Promise.race([waiting.end, pause]));
      const { lease } = session;
      if (session.isExpiring) {
        const lost = () => lockLost(name, 'its session ended while it waited');
        const renewed = lease.renew().catch((error: unknown) => {
          throw leaseIsGone(error) ? lost() : error;
        });
        await call.wait(Promise.race([waiting.end, renewed]));
        if (!session.held) throw lost();
      }
      // The admission and the loss may have arrived together.
      if (waiting.lostBecause !== undefined && session.held) throw lockLost(name, waiting.lostBecause);
      return new Holding(kv, session, name, entries, waiting.admittedAt);
    }
  } catch (error) {
    withdraw(wanted, session, entries);
    throw error;
  }
  withdraw(wanted, session, entries);
  return undefined;
}

function withdraw({ kv }: Wanted, session: Session, { id, keys }: Entries): void {
  session.leave(id);
  session.remove(...keys.map((key) => kv.op.delete(key)));
}

/** @returns undefined if `ifFree` is set and a queue has entries */
async function enter(wanted: Wanted, call: Call, ifFree: boolean): Promise<Entered | undefined> {
  for (let attempt = 1; ; attempt++) {
    const session = await call.wait(wanted.sessions.open());
    try {
      return await paced(wanted.kv, call, () => enterWith(wanted, session, call, ifFree));
    } catch (error) {
      // The store noticed the expiry before this process did.
      if (!leaseIsGone(error) || attempt === sessionsMax) throw error;
      session.expire();
    }
  }
}

/** Reads the head of each queue and writes the entries, in one revision. */
async function enterWith(wanted: Wanted, session: Session, call: Call, ifFree: boolean): Promise<Entered | undefined> {
  const { kv, queues, ticket, sessions, onEntered } = wanted;
  if (session.closing) throw closing(wanted.name);
  const id = session.nextId();
  const keys = queues.map(({ prefix }) => prefix + id);
  const requestedAt = Math.floor(wallTime(sessions.clock));
  // Not a spread: V8 creates a new hidden class whenever a literal adds to a leading one.
  const value: Ticket = Object.assign({}, ticket, { member: sessions.member, at: requestedAt });
  const first = queues.map(({ prefix }) => kv.op.range({ prefix }, { limit: 1 }));
  const limits = onEntered === undefined ? [] : queues.map((queue) => kv.op.get(limitKey(queue)));
  const puts = keys.map((key) => kv.op.put(key, value, { lease: session.lease }));
  const compare = ifFree ? queues.map(({ prefix }) => kv.cmp.version({ prefix }, '==', 0)) : [];
  session.listen(kv);
  let done;
  try {
    done = await kv.txn({ compare, success: [...first, ...limits, ...puts] }, call.rest());
  } catch (error) {
    if (mayBeApplied(error)) session.remove(...keys.map((key) => kv.op.delete(key)));
    if (!(hasCode(error, 'ERR_TOO_LARGE') && error.limit === sessionKeysMax)) throw error;
    const message = `${wanted.name}: the session is full: its limit is ${error.limit} locks, waits and instances`;
    throw new CoterieError('ERR_TOO_LARGE', { message, limit: error.limit, outcome: 'not-applied', cause: error });
  }
  if (!done.succeeded) return undefined;
  const entries: Entries = { id, keys, token: done.revision, at: requestedAt };
  const found = done.results.slice(0, queues.length) as RangeResult<Entry<string, Ticket>>[];
  const [set] = done.results.slice(queues.length, queues.length + limits.length) as (
    Entry<string, Ticket> | undefined
  )[];
  // The limit's key sorts after all entries, so it comes first only in an empty queue.
  const others = found.flatMap((range, at) => range.entries.filter(({ key }) => key !== limitKey(queues[at]!)));
  try {
    onEntered?.(others[0]?.value, set?.value.limit);
  } catch (error) {
    withdraw(wanted, session, entries);
    throw error;
  }
  return { session, entries, alone: others.length === 0 };
}

/**
 * Waits for admission in all queues. An admission in one queue is never withdrawn.
 *
 * @returns false if an entry is gone, or if `once` is set and it would have to wait
 */
async function admit(wanted: Wanted, entered: Entered, waiting: Waiting, call: Call, once: boolean): Promise<boolean> {
  const { kv, queues } = wanted;
  const { session, entries } = entered;
  // A view stops reporting on an entry once it is admitted, while the wait for the other queues goes on.
  if (queues.length > 1) guardWait(wanted, entered);
  const views = queues.map((queue) => viewOf(kv, queue, session));
  const turns = views.map((view, at) => view.admitted(entries.keys[at]!, entries.token, once));
  try {
    const revisions = await call.wait(Promise.race([waiting.end, Promise.all(turns)]));
    if (!revisions.every((revision) => revision !== undefined)) return false;
    waiting.admittedAt = Math.min(...revisions);
    return true;
  } finally {
    for (const [at, view] of views.entries()) view.leave(entries.keys[at]!);
  }
}
