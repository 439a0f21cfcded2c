import type { AnyKv, CallOptions, Closable, Compare, Kv } from '@coterie/kv';
import { callOptions } from '../kernel/arguments.js';
import { fencedKv, type FencedKv } from '../kernel/fenced-kv.js';
import type { Hold } from '../kernel/hold.js';

/** A held lock, permit or leadership. It ends at the latest when the process's session expires. */
export interface Held<T extends AnyKv> extends Closable {
  /**
   * The fencing token. It is larger than that of every earlier holder, even after a restore. Pass it to external
   * systems, which should refuse a token smaller than the last one they saw.
   */
  readonly token: number;
  /**
   * Aborts when this is lost (with an `ERR_LOCK_LOST` reason) or released. Inside `run`, it also aborts with the
   * caller's signal. The lock then stays held until the work has stopped.
   */
  readonly signal: AbortSignal;
  /**
   * Whether this is certain to be held. Reads the clocks on every access, so it is correct immediately after a blocked
   * event loop, a stopped process or a system suspend.
   */
  readonly held: boolean;
  /** A fenced view of the store. The store refuses its writes once this is no longer held. */
  readonly kv: FencedKv<T>;
  /** How long `held` stays true without another session renewal, in ms. 0 if it is false. */
  remainingMs(): number;
  /**
   * Throws unless `held` is true.
   *
   * @throws CoterieError ERR_LOCK_LOST
   */
  assertHeld(): void;
  /**
   * Returns a compare that passes while this is held, for fencing your own transactions. For a lock of `all()`, it
   * checks only the first mutex, whereas `kv` checks all.
   *
   * @throws CoterieError ERR_DEGRADED if the lock is degraded
   */
  cmp(): Compare<any, any>; // eslint-disable-line @typescript-eslint/no-explicit-any -- goes with every view
}

/** A held lock. `await using` releases it. */
export interface Lock<T extends AnyKv = Kv> extends Held<T> {
  /**
   * `'degraded'` means that the cluster did not respond and the mutex has `onUnavailable: 'local'`. The lock then
   * excludes only callers in this process, and other processes may also hold it. Its token is 0, and `kv` rejects
   * writes with `ERR_DEGRADED`. The mode does not change while the lock is held.
   */
  readonly mode: 'cluster' | 'degraded';
  /**
   * Releases the lock.
   *
   * @returns false if it was already released or lost
   * @throws CoterieError if the store does not respond; the lock is freed as soon as the release reaches the store
   */
  release(opts?: CallOptions): Promise<boolean>;
}

export class HeldLock<T extends AnyKv> implements Lock<T> {
  readonly #kv: T;
  readonly #holding: Hold;
  #fenced: FencedKv<T> | undefined;

  constructor(kv: T, holding: Hold) {
    this.#kv = kv;
    this.#holding = holding;
  }

  get mode(): 'cluster' | 'degraded' {
    return this.#holding.mode;
  }

  get token(): number {
    return this.#holding.token;
  }

  get signal(): AbortSignal {
    return this.#holding.signal;
  }

  get held(): boolean {
    return this.#holding.held;
  }

  get kv(): FencedKv<T> {
    return (this.#fenced ??= fencedKv(this.#kv, this.#holding));
  }

  remainingMs(): number {
    return this.#holding.remainingMs();
  }

  assertHeld(): void {
    this.#holding.assertHeld();
  }

  cmp(): ReturnType<Held<T>['cmp']> {
    return this.#holding.cmp();
  }

  async release(opts?: CallOptions): Promise<boolean> {
    return this.#holding.release(callOptions(opts));
  }

  close(): Promise<void> {
    return this.#holding.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
