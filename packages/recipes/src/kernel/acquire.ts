import { CoterieError } from '@coterie/errors';
import type { AnyOp, Compare, Entry, Kv, RangeResult } from '@coterie/kv';
import { wallNow } from '@coterie/system';
import type { Call } from './call.js';
import { Holding, type Entries } from './holding.js';
import { leaseIsGone, lockLost, mayBeApplied } from './lock-lost.js';
import { lockMeterOf } from './meters.js';
import { limitKey, type Queue, type Ticket } from './queue.js';
import { viewOf } from './queue-views.js';
import type { Session, SessionDependent } from './session.js';
import { sessionKeysMax, type Sessions } from './sessions.js';
import { paced, pauseOf } from './pacing.js';

/** Sessions that may turn out to be gone, one after the other, before an acquisition gives up. */
const sessionsMax = 3;
/** A grant with less of the session's time than this part of it is renewed first: it would be lost at once. */
const leastLeft = 1 / 4;

/** What has to be so as well, and what is done in the same revision. */
export interface Beside {
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- of any view
  readonly compare: readonly Compare<any, any>[];
  readonly success: readonly AnyOp[];
}

/** Where somebody wants to stand, and how. */
export interface Wanted {
  readonly kv: Kv<string, Ticket>;
  readonly sessions: Sessions;
  /** For messages. */
  readonly name: string;
  /** More than one: they are held together or not at all. */
  readonly queues: readonly Queue[];
  readonly ticket: Omit<Ticket, 'member'>;
  /** Only one holds at a time: whoever finds somebody there need not stand behind it to know. */
  readonly exclusive?: boolean | undefined;
  readonly beside?: Beside | undefined;
  /** Somebody may move it to the end of the queue, where it goes on waiting. */
  readonly returns?: boolean | undefined;
  /** Told of somebody else who stands there, and of the limit that is set. @throws what keeps this one from waiting */
  readonly meet?: ((other: Ticket | undefined, limit: number | undefined) => void) | undefined;
}

interface Entered {
  readonly session: Session;
  readonly entries: Entries;
  /** Nobody else was there. */
  readonly alone: boolean;
}

/**
 * Stands in the queues until it is this caller's turn: one write when nobody else is there.
 *
 * Whatever ends the wait, nothing stays behind: entries that were made, or may have been, are removed, however often
 * that has to be tried.
 *
 * @throws CoterieError ERR_LOCK_LOST when the entry went while it waited; ERR_ABORTED, ERR_TIMEOUT, ERR_CLOSED; and as
 *   every write
 */
export async function acquire(wanted: Wanted, call: Call): Promise<Holding> {
  const { clock } = wanted.sessions;
  const meter = lockMeterOf(wanted.kv, wanted.queues[0]!.prefix);
  const startedMs = clock.now();
  let holding: Holding | undefined;
  meter?.beginWait();
  try {
    for (;;) {
      const entered = (await enter(wanted, call, false))!;
      const ready = (waiting: Waiting) => entered.alone || turn(wanted, entered, waiting, call, false);
      holding = await occupy(wanted, entered, call, ready);
      if (holding !== undefined) return holding;
      // Ends: each round somebody else has moved it, and was the leader then.
      if (wanted.returns !== true) throw lockLost(wanted.name, 'its entry in the queue was removed');
    }
  } finally {
    meter?.endWait(holding !== undefined, clock.now() - startedMs);
  }
}

/**
 * Holds if that is possible at once.
 *
 * @returns undefined when others are in the way; they never see more of this than an entry that goes again
 * @throws CoterieError as `acquire`
 */
export async function tryAcquire(wanted: Wanted, call: Call): Promise<Holding | undefined> {
  const entered = await enter(wanted, call, wanted.exclusive === true);
  if (entered === undefined) return undefined;
  return occupy(wanted, entered, call, (waiting) => entered.alone || turn(wanted, entered, waiting, call, true));
}

/**
 * Stands in the queues for something else than a turn.
 *
 * @param ready resolves with true when it is there, with false when it is not to be; `lost` rejects when the entries
 *   are gone, or may be
 * @returns undefined when it is not to be
 */
export async function stand(
  wanted: Wanted,
  call: Call,
  ready: (entries: Entries, lost: Promise<never>) => Promise<boolean>,
): Promise<Holding | undefined> {
  const entered = (await enter(wanted, call, false))!;
  return occupy(wanted, entered, call, (waiting) => {
    guardWait(wanted, entered);
    return ready(entered.entries, waiting.end);
  });
}

/** Ends a wait when one of its keys is deleted, in the cases where no queue view would report that. */
function guardWait({ kv }: Wanted, { session, entries }: Entered): void {
  session.guard(kv, { id: entries.id, keys: entries.keys, revision: entries.token });
}

const closing = (name: string): CoterieError =>
  new CoterieError('ERR_CLOSED', { message: `${name}: the store is closing`, outcome: 'not-applied' });

/** Somebody who waits, as the session sees it. */
class Waiting implements SessionDependent {
  /** Rejects when the wait is over for reasons of the session. */
  readonly end: Promise<never>;
  /** The revision at which its turn came, if it had to wait. */
  admittedAt: number | undefined;
  /** Why the session ended the wait. */
  lostBecause: string | undefined;
  readonly #name: string;
  #reject!: (error: CoterieError) => void;

  constructor(name: string) {
    this.#name = name;
    this.end = new Promise((_resolve, reject) => (this.#reject = reject));
    this.end.catch(() => undefined);
  }

  lost(why: string): void {
    this.lostBecause = why;
    this.#reject(lockLost(this.#name, why));
  }

  stop(): Promise<void> {
    this.#reject(closing(this.#name));
    return Promise.resolve();
  }
}

/** From entries to a holding, or back to nothing. @param ready whether it is this one's turn, after a wait maybe */
async function occupy(
  wanted: Wanted,
  { session, entries }: Entered,
  call: Call,
  ready: (waiting: Waiting) => boolean | Promise<boolean>,
): Promise<Holding | undefined> {
  const { kv, name } = wanted;
  const waiting = new Waiting(name);
  session.enter(entries.id, waiting);
  try {
    if (await ready(waiting)) {
      // One change can admit thousands, whose work must not all start in one event-loop iteration.
      const pause = pauseOf(kv);
      if (pause !== undefined) await call.wait(Promise.race([waiting.end, pause]));
      const { lease } = session;
      if (lease.remainingMs() < lease.ttlMs * leastLeft) {
        const lost = () => lockLost(name, 'its session ended while it waited');
        const renewed = lease.renew().catch((error: unknown) => {
          throw leaseIsGone(error) ? lost() : error;
        });
        await call.wait(Promise.race([waiting.end, renewed]));
        if (!session.held) throw lost();
      }
      // The turn and the loss may have come together.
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

/** @returns undefined when `ifFree` and somebody is there */
async function enter(wanted: Wanted, call: Call, ifFree: boolean): Promise<Entered | undefined> {
  for (let attempt = 1; ; attempt++) {
    const session = await call.wait(wanted.sessions.open());
    try {
      return await paced(wanted.kv, call, () => enterWith(wanted, session, call, ifFree));
    } catch (error) {
      // The store knew before this process did.
      if (!leaseIsGone(error) || attempt === sessionsMax) throw error;
      session.expire();
    }
  }
}

/** Looks who is there and makes the entries, in one revision. */
async function enterWith(wanted: Wanted, session: Session, call: Call, ifFree: boolean): Promise<Entered | undefined> {
  const { kv, queues, ticket, sessions, meet, beside } = wanted;
  if (session.closing) throw closing(wanted.name);
  const id = session.nextId();
  const keys = queues.map(({ prefix }) => prefix + id);
  const requestedAt = Math.floor(sessions.clock.wallNow?.() ?? wallNow());
  const value: Ticket = { ...ticket, member: sessions.member, at: requestedAt };
  const first = queues.map(({ prefix }) => kv.op.range({ prefix }, { limit: 1 }));
  const limits = meet === undefined ? [] : queues.map((queue) => kv.op.get(limitKey(queue)));
  const puts = keys.map((key) => kv.op.put(key, value, { lease: session.lease }));
  const free = ifFree ? queues.map(({ prefix }) => kv.cmp.version({ prefix }, '==', 0)) : [];
  const compare = [...free, ...(beside?.compare ?? [])];
  session.listen(kv);
  let done;
  try {
    done = await kv.txn({ compare, success: [...first, ...limits, ...puts, ...(beside?.success ?? [])] }, call.rest());
  } catch (error) {
    if (mayBeApplied(error)) session.remove(...keys.map((key) => kv.op.delete(key)));
    if (!(error instanceof CoterieError && error.code === 'ERR_TOO_LARGE' && error.limit === sessionKeysMax))
      throw error;
    const message = `${wanted.name}: the session is full: its limit is ${error.limit} locks, waits and instances`;
    throw new CoterieError('ERR_TOO_LARGE', { message, limit: error.limit, outcome: 'not-applied', cause: error });
  }
  if (!done.succeeded) return undefined;
  const entries: Entries = { id, keys, token: done.revision, at: requestedAt };
  const found = done.results.slice(0, queues.length) as RangeResult<Entry<string, Ticket>>[];
  const [set] = done.results.slice(queues.length, queues.length + limits.length) as (
    Entry<string, Ticket> | undefined
  )[];
  // The limit lies behind all entries: it is the first one only where there are none.
  const others = found.flatMap((range, at) => range.entries.filter(({ key }) => key !== limitKey(queues[at]!)));
  try {
    meet?.(others[0]?.value, set?.value.limit);
  } catch (error) {
    withdraw(wanted, session, entries);
    throw error;
  }
  return { session, entries, alone: others.length === 0 };
}

/**
 * Waits for the turn in all queues: once it has come in one, it stays.
 *
 * @returns false when an entry is gone, or with `once` would have to wait
 */
async function turn(wanted: Wanted, entered: Entered, waiting: Waiting, call: Call, once: boolean): Promise<boolean> {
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
