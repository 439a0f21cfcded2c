import { pacingRetries, type AnyKv } from '@coterie/kv';
import type { Call } from './call.js';
import type { RecipeClock } from './system-clock.js';
import { placeIn, unfenced } from './unfenced.js';

/** A count and not a time, because most of a caller's work comes many microtasks after it has passed. */
const startsPerTurn = 32;
/** Writes that commit together are applied and answered in one iteration, however slowly they were started. */
const writingMax = 128;
const busyMs = 10;

const busyTurns = new WeakMap<object, { readonly sinceMs: number; readonly next: Promise<void> }>();
const windows = new WeakMap<object, { free: number; readonly waiting: Set<() => void> }>();
const byStore = new WeakMap<object, { left: number; readonly waiting: (() => void)[] }>();

/**
 * Spreads work that starts together, such as jobs that are due in the same second, over several event-loop iterations.
 *
 * @returns a promise to await if the caller has to yield. Callers resume in order.
 */
export function pauseOf(kv: AnyKv): Promise<void> | undefined {
  const { store, scheduler } = placeIn(kv);
  const pace = byStore.get(store) ?? { left: startsPerTurn, waiting: [] };
  byStore.set(store, pace);
  if (scheduler === undefined || pace.left-- > 0) return undefined;
  const resume = (): void => {
    const resumed = pace.waiting.splice(0, startsPerTurn);
    pace.left = startsPerTurn - resumed.length;
    for (const resolve of resumed) resolve();
    if (pace.waiting.length > 0) scheduler.defer(resume);
  };
  if (pace.waiting.length === 0) scheduler.defer(resume);
  return new Promise((resolve) => void pace.waiting.push(resolve));
}

/** Counts a start as {@link pauseOf} does, but only if the caller need not yield. */
export function startsAtOnce(kv: AnyKv): boolean {
  return (byStore.get(placeIn(kv).store)?.left ?? startsPerTurn) > 0 && pauseOf(kv) === undefined;
}

/**
 * Whether the store refuses all calls. A recipe that then fails without asking the store awaits {@link nextTurn} first.
 * Otherwise a loop that retries it would keep timers, I/O and signal handlers from ever running.
 */
export const isClosed = (kv: AnyKv): boolean => placeIn(kv).lifecycle?.closed === true;

/** Rejects like a call that the store has refused: at once, but so that a loop which retries it yields. */
export function refuse(kv: AnyKv, error: unknown): Promise<never> {
  return pacingRetries(unfenced(kv), () => Promise.reject(error as Error));
}

/** Yields to the event loop. */
export function nextTurn(kv: AnyKv): Promise<void> {
  const { scheduler } = placeIn(kv);
  return new Promise((resolve) => (scheduler === undefined ? resolve() : scheduler.defer(resolve)));
}

/**
 * Spreads calls of the application's code, which may block, over event-loop iterations. Their times would otherwise add
 * up, until heartbeats and renewals are late.
 *
 * @returns a promise to await before asking again, once this iteration's calls have taken `busyMs`
 */
export function pauseIfBusy(kv: AnyKv, clock: RecipeClock): Promise<void> | undefined {
  const { store } = placeIn(kv);
  const turn = busyTurns.get(store);
  if (turn !== undefined) return clock.now() - turn.sinceMs < busyMs ? undefined : turn.next;
  busyTurns.set(store, { sinceMs: clock.now(), next: nextTurn(kv).then(() => void busyTurns.delete(store)) });
  return undefined;
}

/** Runs `write` in order with the store's other such writes, a limited number at a time. @throws as `call.wait` */
export async function paced<T>(kv: AnyKv, call: Call, write: () => Promise<T>): Promise<T> {
  const { store } = placeIn(kv);
  const window = windows.get(store) ?? { free: writingMax, waiting: new Set<() => void>() };
  windows.set(store, window);
  let admit = (): void => undefined;
  try {
    if (window.free > 0) window.free--;
    else await call.wait(new Promise<void>((resolve) => void window.waiting.add((admit = resolve))));
    await pauseOf(kv);
    return await write();
  } finally {
    // A caller that is still in the set gave up before it got a place.
    if (!window.waiting.delete(admit)) {
      const [next] = window.waiting;
      if (next !== undefined && window.waiting.delete(next)) next();
      else window.free++;
    }
  }
}
