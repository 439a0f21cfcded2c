import { onceAborted, type AnyKv, type CallOptions } from '@coterie/kv';
import { acquire, tryAcquire, type Wanted } from '../kernel/acquire.js';
import { callOptions, checkFunction } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { CriticalSection, deadlock } from '../kernel/critical-section.js';
import { afterUserCode, lockLost } from '../kernel/errors.js';
import type { Hold } from '../kernel/hold.js';
import { placeIn } from '../kernel/unfenced.js';
import type { Degrading } from './degrading.js';
import { InnerHold } from './inner-hold.js';
import { HeldLock, type Lock } from './lock.js';

/** The methods that acquire a lock. Waiting for another holder has no default timeout. */
export interface Acquirer<T extends AnyKv> {
  /**
   * Waits for the lock. Waiters are served in FIFO order. A canceled wait leaves nothing in the queue.
   *
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED; ERR_LOCK_LOST if the session expired during the wait; ERR_DEADLOCK
   *   inside `run` of the same lock; ERR_CLOSED; the errors of any write
   */
  acquire(opts?: CallOptions): Promise<Lock<T>>;
  /**
   * Acquires the lock with one write if it is free. Otherwise returns `undefined`.
   *
   * @throws CoterieError the errors of `acquire`
   */
  tryAcquire(opts?: CallOptions): Promise<Lock<T> | undefined>;
  /**
   * Acquires the lock, runs `fn`, and releases the lock when `fn` returns or throws.
   *
   * If the lock is lost or `opts.signal` aborts, `lock.signal` aborts. The call still waits for `fn`. Once `fn` has
   * started, an error has the outcome `'unknown'` instead of `'not-applied'`, and is not retryable.
   *
   * @throws what `fn` throws; ERR_LOCK_LOST if the lock was lost before `fn` returned; the errors of `acquire`
   */
  run<R>(fn: (lock: Lock<T>) => R | PromiseLike<R>, opts?: CallOptions): Promise<R>;
}

/** How one kind of lock uses its queues. */
export interface Claim {
  readonly wanted: Wanted;
  /** Its holder may acquire it again. */
  readonly reentrant?: boolean | undefined;
  /** It has several holders at once, so a holder may wait for more permits. */
  readonly shared?: boolean | undefined;
  /** Acquires it with a fallback to a local lock. */
  readonly degrading?: Degrading | undefined;
}

function take({ wanted, degrading }: Claim, call: Call): Promise<Hold> {
  return degrading?.acquire(acquire, wanted, call) ?? acquire(wanted, call);
}

/**
 * Enters a held lock again. A caller that gives up waiting does not enter later.
 *
 * @returns the function that admits the next caller
 * @throws CoterieError ERR_DEADLOCK while a nested handle is held. A function in `run` is recognized by its async
 *   context, but a handle's owner is not, and could wait for itself
 */
async function reenter(section: CriticalSection, call: Call, isHandle: boolean): Promise<() => void> {
  section.holding.assertHeld();
  if (section.hasHandle) throw deadlock(section.holding.name, handleIsHeld);
  const inside = section.stay(isHandle);
  let leave: () => void;
  try {
    leave = await call.wait(inside);
  } catch (error) {
    void inside.then((end) => end());
    throw error;
  }
  if (section.holding.held) return leave;
  leave();
  throw lockLost(section.holding.name, 'it was lost while waiting for another nested call');
}

const handleIsHeld = 'has a nested handle from acquire() that is still held: release it first, or use run()';

/** Acquires locks of one kind. */
export class LockAcquirer<T extends AnyKv> {
  readonly #kv: T;
  readonly #store: object;
  readonly #lock: string;

  constructor(kv: T, lock: string) {
    this.#kv = kv;
    const { store, namespace } = placeIn(kv);
    this.#store = store;
    this.#lock = namespace + lock;
  }

  /** How many times the caller holds this lock. */
  get inside(): number {
    return CriticalSection.count(this.#store, this.#lock);
  }

  async acquire(claim: Claim, opts?: CallOptions): Promise<Lock<T>> {
    const { wanted, reentrant } = claim;
    const call = new Call(callOptions(opts), wanted.sessions.clock);
    const section = this.#sectionOf(claim);
    if (section === undefined) return new HeldLock(this.#kv, await take(claim, call));
    if (reentrant !== true) throw deadlock(wanted.name);
    return new HeldLock(this.#kv, new InnerHold(section.holding, await reenter(section, call, true)));
  }

  async tryAcquire(claim: Claim, opts?: CallOptions): Promise<Lock<T> | undefined> {
    const { wanted, reentrant, degrading } = claim;
    const checked = callOptions(opts);
    if (reentrant === true && this.#sectionOf(claim) !== undefined) return this.acquire(claim, checked);
    const call = new Call(checked, wanted.sessions.clock);
    const holding = await (degrading?.tryAcquire(tryAcquire, wanted, call) ?? tryAcquire(wanted, call));
    return holding === undefined ? undefined : new HeldLock(this.#kv, holding);
  }

  #sectionOf({ shared }: Claim): CriticalSection | undefined {
    return shared === true ? undefined : CriticalSection.of(this.#store, this.#lock);
  }

  async run<R>(claim: Claim, fn: (lock: Lock<T>) => R | PromiseLike<R>, opts?: CallOptions): Promise<R> {
    const { wanted, reentrant } = claim;
    checkFunction(fn);
    const checked = callOptions(opts);
    const section = this.#sectionOf(claim);
    if (section !== undefined && reentrant === true) {
      const leave = await reenter(section, new Call(checked, wanted.sessions.clock), false);
      const inner = new InnerHold(section.holding);
      try {
        return await this.#within(section.holding, fn, new HeldLock(this.#kv, inner));
      } catch (error) {
        throw afterUserCode(error);
      } finally {
        await inner.close();
        leave();
      }
    }
    if (section !== undefined) throw deadlock(wanted.name);
    const call = new Call(checked, wanted.sessions.clock);
    const holding = await take(claim, call);
    const stop = () => holding.stopWork(call.signal?.reason);
    const unlisten = call.signal === undefined ? undefined : onceAborted(call.signal, stop);
    if (call.signal?.aborted === true) stop();
    try {
      const result = await holding.during(this.#within(holding, fn, new HeldLock(this.#kv, holding)));
      if (!holding.released) holding.assertHeld();
      return result;
    } catch (error) {
      throw afterUserCode(error);
    } finally {
      unlisten?.();
      await holding.close();
    }
  }

  #within<R>(holding: Hold, fn: (lock: Lock<T>) => R | PromiseLike<R>, lock: Lock<T>): Promise<R> {
    return CriticalSection.run({ store: this.#store, lock: this.#lock, holding }, () => fn(lock));
  }
}
