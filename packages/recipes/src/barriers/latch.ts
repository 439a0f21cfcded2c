import type { CoterieError } from '@coterie/errors';
import type { CallOptions, Kv } from '@coterie/kv';
import { inKeyTurn } from '@coterie/kv/parts';
import { callOptions, checkText } from '../kernel/arguments.js';
import { Call, Deadline } from '../kernel/call.js';
import { finalConflict } from '../kernel/errors.js';
import { checkInteger } from '../kernel/numbers.js';
import { forCalls, type RecipeClock } from '../kernel/system-clock.js';
import { unfenced } from '../kernel/unfenced.js';
import { until, type Entries } from '../kernel/until.js';
import { localMutexOf } from '../locks/local-mutex.js';

/** A countdown latch. It opens once a given number of parties are done, and stays open. */
export interface Latch {
  /**
   * Creates the latch, which opens after `count` parties are done. Does nothing if it exists, so every party can call
   * this at startup. To reuse a latch, `delete` it first.
   *
   * @throws CoterieError ERR_CONFLICT if it exists with another count
   */
  init(count: number, opts?: CallOptions): Promise<void>;
  /**
   * Marks `party` as done. Repeated calls for one party count once.
   *
   * @returns the number of parties remaining
   * @throws CoterieError ERR_CONFLICT before `init`
   */
  countDown(party: string, opts?: CallOptions): Promise<number>;
  /**
   * Waits until the latch is open. May be called before `init`.
   *
   * @throws CoterieError ERR_CONFLICT if the latch is deleted during the wait and not created again within 2 s;
   *   ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED; the error of a failed or removed peer
   */
  wait(opts?: CallOptions): Promise<void>;
  /**
   * Deletes the latch.
   *
   * @returns false if it did not exist
   */
  delete(opts?: CallOptions): Promise<boolean>;
}

/** The stored state of a latch. */
export interface LatchState {
  readonly count: number;
  readonly done: readonly string[];
}

/** All parties are stored in one value. */
const partiesMax = 1_000;
const partyLengthMax = 256;
/** How long waiters outlast a deletion, so that `delete` followed by `init` resets a latch without failing them. */
const recreateMs = 2_000;

/** A `countDown` call. */
interface Counting {
  readonly party: string;
  readonly hasTimeout: boolean;
  /** The parties that remain after this one. */
  left: number;
  /** The finished update of another call that included this party. */
  shared?: Promise<unknown>;
}

/** The calls that wait for their turn and may share an update. */
const waitingAt = new WeakMap<object, Set<Counting>>();

export function latchAt(kv: Kv<string, LatchState>, name: string, key: string, clock: RecipeClock): Latch {
  const conflict = (what: string) => finalConflict(`${name} ${what}`);
  const add = (state: LatchState | undefined, batch: readonly Counting[]): LatchState | undefined => {
    if (state === undefined) throw conflict('does not exist yet: call init() first');
    const done = new Set(state.done);
    for (const each of batch) {
      if (done.size < state.count) done.add(each.party);
      each.left = Math.max(0, state.count - done.size);
    }
    return done.size > state.done.length ? { ...state, done: [...done] } : undefined;
  };
  /** Consecutive calls have their turn together, so no `init` or `delete` was called between those of a batch. */
  async function countTogether(view: typeof kv, party: string, call: Call, hasTimeout: boolean): Promise<number> {
    const mutex = localMutexOf(kv, key);
    // A fenced call must not be written through another view.
    const group = unfenced(kv) === kv ? mutex : kv;
    const own: Counting = { party, hasTimeout, left: 0 };
    const waiting = (waitingAt.get(group) ?? new Set<Counting>()).add(own);
    waitingAt.set(group, waiting);
    const leave = await mutex.enter(name, call).finally(() => waiting.delete(own));
    try {
      if (own.shared !== undefined) return await own.shared.then(() => own.left);
      const batch = [own, ...waiting];
      // An attempt fails only because another party has finished.
      const rest = { ...call.rest(), maxAttempts: partiesMax };
      const wanted = () => batch.filter((each) => each === own || waiting.has(each));
      const updated = view.update(key, (state) => add(state, wanted()), rest);
      const [{ status }] = await Promise.allSettled([updated]);
      // One call's timeout or abort is not another's failure, and a call with a timeout may use all of it.
      const ownFailure = own.hasTimeout || call.signal?.aborted === true;
      for (const each of batch)
        if ((status === 'fulfilled' || !(ownFailure || each.hasTimeout)) && waiting.delete(each)) each.shared = updated;
      return await updated.then(() => own.left);
    } finally {
      leave();
    }
  }
  return {
    async init(count, opts) {
      checkInteger('count', count, 1, partiesMax);
      await kv.update(
        key,
        (state) => {
          if (state === undefined) return { count, done: [] };
          if (state.count !== count) throw conflict(`waits for ${state.count} parties, not ${count}`);
          return undefined;
        },
        callOptions(opts),
      );
    },
    async countDown(party, opts) {
      checkText(party, 'party', partyLengthMax);
      const limits = callOptions(opts);
      const call = new Deadline(limits, clock);
      const turn = { key, batched: true, limits };
      return inKeyTurn(kv, turn, (view) => countTogether(view, party, call, limits.timeoutMs !== undefined));
    },
    async wait(opts) {
      const deleted = () => conflict('was deleted before it opened');
      await untilOpen(kv, key, new Call(callOptions(opts), clock), clock, deleted);
    },
    async delete(opts) {
      const { deleted } = await kv.delete(key, callOptions(opts));
      return deleted > 0;
    },
  };
}

async function untilOpen(
  kv: Kv<string, LatchState>,
  key: string,
  call: Call,
  clock: RecipeClock,
  deleted: () => CoterieError,
): Promise<void> {
  let fail!: () => void;
  const lost = new Promise<never>((_resolve, reject) => {
    fail = () => reject(deleted());
  });
  let existed = false;
  let timer: unknown;
  const isOpen = (entries: Entries<LatchState>): true | undefined => {
    const state = entries.get(key)?.value;
    if (state === undefined) {
      if (existed) timer ??= forCalls(clock).setInterval(fail, recreateMs);
      return undefined;
    }
    existed = true;
    stopTimer();
    return state.done.length >= state.count ? true : undefined;
  };
  const stopTimer = (): void => {
    if (timer !== undefined) forCalls(clock).clearInterval(timer);
    timer = undefined;
  };
  try {
    // An old state may be that of the round before, whose latch was deleted.
    await until(kv, key, isOpen, call, clock, { since: 'now', lost });
  } finally {
    existed = false;
    stopTimer();
  }
}
