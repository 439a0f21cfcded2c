import { CoterieError, invalid } from '@coterie/errors';
import { kindOf, optionalInteger, options } from '../options/arguments.js';
import type { Entry } from '../entry.js';
import type { Updated, UpdateOptions } from '../kv.js';
import { leaseChoice } from '../lease/lease.js';
import { beforeSending, notSent } from '../outcome.js';

const firstPauseMs = 2;
const longestPauseMs = 200;

/** A key as it was seen. */
export interface Seen {
  readonly revision: number;
  readonly entry: Entry<unknown, unknown> | undefined;
}

/** What an update does with a key, whatever the store is behind. */
export interface UpdateSteps {
  read(): Promise<Seen>;
  /** Puts the value if that is the `modRevision` of the key; else tells what was in the way. */
  put(value: unknown, ifRevision: number): Promise<{ readonly revision: number; readonly refused?: () => Seen }>;
  pause(ms: number): Promise<void>;
  /** From 0 on, up to 1: so much of each pause. */
  random(): number;
}

/** Computes the next value; `undefined` leaves the key as it is. */
export type UpdateFn = (value: unknown, entry: Entry<unknown, unknown> | undefined) => unknown;

/** How an update tries, and what its put says of leases. */
export interface UpdateChoice {
  readonly attempts: number;
  readonly lease: ReturnType<typeof leaseChoice>;
}

/**
 * What an update is given, checked.
 *
 * @param attempts where the caller says nothing
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function updateChoice(fn: unknown, opts: UpdateOptions | undefined, attempts: number): UpdateChoice {
  return beforeSending(() => {
    if (typeof fn !== 'function') throw invalid('fn', `must be a function, not ${kindOf(fn)}`);
    const lease = leaseChoice(options(opts));
    return { attempts: optionalInteger(opts?.maxAttempts, 'maxAttempts', 1) ?? attempts, lease };
  });
}

/**
 * Reads, computes, writes if nothing came in between, again if something did.
 *
 * Safe with an unknown outcome because it is not tried again then: the next read could see this update's own write, and
 * `fn` would run on top of it.
 *
 * @throws CoterieError ERR_CONFLICT after so many attempts; ERR_INVALID_ARGUMENT for an asynchronous `fn`
 */
export async function updateLoop(steps: UpdateSteps, fn: UpdateFn, attempts: number): Promise<Updated<unknown>> {
  let seen = await steps.read();
  for (let attempt = 1; ; attempt++) {
    const { entry, revision } = seen;
    const value = fn(entry?.value, entry);
    if (value === undefined) return { revision, value: entry?.value, changed: false };
    // JSON of a promise is '{}': an async fn would destroy the value in silence.
    if (isPromise(value)) throw notSent(invalid('fn', 'must be synchronous: it returned a promise'));
    const put = await steps.put(value, entry?.modRevision ?? 0);
    if (put.refused === undefined) return { revision: put.revision, value, changed: true };
    if (attempt >= attempts) throw conflict(attempts);
    seen = attempt === 1 ? put.refused() : await later(steps, attempt);
  }
}

/**
 * Waits a while and reads again. The refusal has the entry that was in the way, but after a pause that is old: writing
 * on it would only miss again where many compete. The first miss goes on from it at once.
 */
async function later(steps: UpdateSteps, attempt: number): Promise<Seen> {
  await steps.pause(Math.min(longestPauseMs, firstPauseMs * 2 ** (attempt - 2)) * steps.random());
  return steps.read();
}

function isPromise(value: unknown): boolean {
  return typeof (value as { then?: unknown } | null)?.then === 'function';
}

function conflict(attempts: number): CoterieError<'ERR_CONFLICT'> {
  return new CoterieError('ERR_CONFLICT', {
    message: `the key was changed by others in each of ${attempts} attempts (limit updateAttempts)`,
    outcome: 'not-applied',
  });
}
