import { CoterieError } from '@coterie/errors';
import { startInterval } from '@coterie/system';
import type { CallControl, KvEngine } from '../../engine/engine.js';
import { throwIfAborted } from '../options/call-control.js';
import { beforeSending } from '../outcome.js';
import { onceAborted } from '../runtime/abort-listeners.js';
import type { KvClock } from '../runtime/system-time.js';

/** The updates that take turns with each other, and the limits of one of them. */
export interface Turn extends CallControl {
  readonly store: object;
  readonly key: string;
  readonly clock: KvClock;
}

/** The most updates of one key that wait in one process. */
const waitingMax = 100_000;
/** After a turn of this length, the waiting updates check whether the cluster still answers. */
const stalledMs = 1_000;

interface Waiter {
  end(error?: Error): void;
  probe(): void;
}

/** A wait that has ended, with its probe if that is unanswered. */
interface Waited {
  readonly probing: Promise<unknown> | undefined;
}

/** What the updates of one key have in common. */
interface Lane {
  /** How many updates have been called. Each has its number in this count. */
  calls: number;
  /** The last read, which began after this many calls. An update must drop it before it writes. */
  last?: { readonly calls: number; readonly result: Awaited<ReturnType<KvEngine['get']>> } | undefined;
  readonly waiting: Set<Waiter>;
  /** Kept, because a new iterator would walk over all deleted entries again. */
  next?: Iterator<Waiter, undefined>;
  hasMoved?: boolean;
  stopTimer?: () => void;
}

const lanesByStore = new WeakMap<object, Map<string, Lane>>();

/**
 * Runs an update after this process's earlier ones of its key. Otherwise `n` of them would need up to `n²` writes.
 *
 * @param read fails as the update would in an outage. The default timeouts of the waiting updates must not add up.
 */
export function inTurn<T>(turn: Turn, read: () => Promise<unknown>, update: () => Promise<T>): Promise<T> {
  return inSharingTurn(turn, read, (shared) => {
    shared.last = undefined;
    return update();
  });
}

type SharingUpdate<T> = (shared: Pick<Lane, 'calls' | 'last'>, number: number) => Promise<T>;

/** Like `inTurn`, for an update that can use the read of an earlier one. */
export async function inSharingTurn<T>(turn: Turn, read: () => Promise<unknown>, update: SharingUpdate<T>): Promise<T> {
  const lanes = lanesByStore.get(turn.store) ?? new Map<string, Lane>();
  const busy = lanes.get(turn.key);
  const lane: Lane = busy ?? { waiting: new Set(), calls: 0 };
  const number = ++lane.calls;
  if (busy === undefined) lanesByStore.set(turn.store, lanes.set(turn.key, lane));
  const waited = busy && (await waitIn(lane, turn, read));
  try {
    // In an outage, a new read would start a second timeout.
    if (waited?.probing !== undefined) await waited.probing;
    return await update(lane, number);
  } finally {
    lane.hasMoved = true;
    const { value: next } = (lane.next ??= lane.waiting.values()).next();
    if (next !== undefined) next.end();
    else if (lanes.delete(turn.key)) lane.stopTimer?.();
  }
}

function waitIn(lane: Lane, { signal, timeoutMs, clock }: Turn, read: () => Promise<unknown>): Promise<Waited> {
  const refusal = (code: 'ERR_OVERLOADED' | 'ERR_TIMEOUT', why: string): CoterieError =>
    new CoterieError(code, { message: `the update waited for others of its key ${why}`, outcome: 'not-applied' });
  beforeSending(() => throwIfAborted(signal));
  if (lane.waiting.size >= waitingMax) throw refusal('ERR_OVERLOADED', `beyond the limit of ${waitingMax}`);
  lane.stopTimer ??= every(clock, stalledMs, () => {
    if (lane.hasMoved !== true) for (const waiter of lane.waiting) waiter.probe();
    lane.hasMoved = false;
  });
  return new Promise((resolve, reject) => {
    let probing: Waited['probing'];
    const end = (error?: Error): void => {
      lane.waiting.delete(waiter);
      stopTimer?.();
      unlisten?.();
      if (error === undefined) resolve({ probing });
      else reject(error);
    };
    const probe = (): void => {
      if (probing !== undefined) return;
      probing = read();
      probing.then(() => (probing = undefined), end);
    };
    const waiter = { end, probe };
    const stopTimer = timeoutMs ? every(clock, timeoutMs, () => end(refusal('ERR_TIMEOUT', 'too long'))) : undefined;
    // With an aborted signal, the read fails at once.
    const unlisten = signal && onceAborted(signal, () => void read().catch(end));
    lane.waiting.add(waiter);
  });
}

function every(given: KvClock, ms: number, fn: () => void): () => void {
  const clock = given.forCalls ?? given;
  const timer = startInterval((step, stepMs) => clock.setInterval(step, stepMs), fn, ms);
  return () => clock.clearInterval(timer);
}
