import { CoterieError } from '@coterie/errors';
import type { CallOptions, Compare, DeleteOp, Kv } from '@coterie/kv';
import type { Hold } from './hold.js';
import { LazySignal } from './lazy-signal.js';
import { lockLost, mayBeApplied } from './lock-lost.js';
import { lockMeterOf } from './meters.js';
import type { Ticket } from './queue.js';
import type { Session, SessionDependent } from './session.js';
import type { RecipeClock } from './system-clock.js';

/** Entries that one acquisition has made, in one revision. */
export interface Entries {
  readonly id: string;
  /** They are created and released together. If one is deleted, the acquisition is lost. */
  readonly keys: readonly string[];
  /** The revision that made them, and so larger than that of everybody who held before. */
  readonly token: number;
  /** The time in their tickets. */
  readonly at?: number;
}

/** What somebody holds: from when it was granted until it is given back or lost. */
export class Holding implements Hold, SessionDependent {
  readonly mode = 'cluster';
  readonly token: number;
  readonly entries: Entries;
  readonly name: string;
  readonly session: Session;
  readonly #kv: Kv<string, Ticket>;
  readonly #seenAt: number;
  readonly #abort = new LazySignal();
  /** Why it is over. */
  #over: string | undefined;
  /** The store is asked to let others in. */
  #giving = false;
  #released: Promise<boolean> | undefined;
  #work: Promise<unknown> | undefined;
  #onOver: (() => void) | undefined;

  /** @param seenAt the latest revision at which the entries are known to have existed */
  constructor(kv: Kv<string, Ticket>, session: Session, name: string, entries: Entries, seenAt = entries.token) {
    this.#kv = kv;
    this.session = session;
    this.name = name;
    this.entries = entries;
    this.token = entries.token;
    session.enter(entries.id, this);
    this.#seenAt = seenAt;
    this.#guard();
  }

  #guard(): void {
    const { id, keys } = this.entries;
    if (this.#over === undefined) this.session.guard(this.#kv, { id, keys, revision: this.#seenAt });
  }

  get clock(): RecipeClock {
    return this.session.clock;
  }

  /** Aborts when it is over, and before that when its work is to stop. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Whether it is certainly held: the session looks at the clock, whatever timers have done. */
  get held(): boolean {
    return !this.#giving && this.#kept;
  }

  /** Its entries are there, as far as this process can know. */
  get #kept(): boolean {
    return this.#over === undefined && this.session.held;
  }

  /** Its holder gave it back. */
  get released(): boolean {
    return this.#released !== undefined;
  }

  remainingMs(): number {
    return this.held ? this.session.lease.remainingMs() : 0;
  }

  /** @throws CoterieError ERR_LOCK_LOST */
  assertHeld(): void {
    if (this.held) return;
    const why = this.#over ?? (this.#giving ? 'it is being handed over' : 'its session was not renewed in time');
    throw lockLost(this.name, why);
  }

  /** Holds as long as this is held, when it is compared in a transaction. */
  cmp(): Compare<string, Ticket> {
    return this.#kv.cmp.createRevision(this.entries.keys[0]!, '==', this.token);
  }

  fence(): Compare<string, Ticket>[] {
    return this.entries.keys.map((key) => this.#kv.cmp.createRevision(key, '==', this.token));
  }

  lost(why: string): void {
    // A handover and the store's closing end it on purpose.
    if (this.#over === undefined && !this.#giving && !this.session.closing) {
      const meter = lockMeterOf(this.#kv, this.entries.keys[0]!);
      if (meter !== undefined) meter.lost++;
    }
    // If only some of its keys were deleted, the others would block their queues for as long as the session lives.
    if (this.#over === undefined && this.entries.keys.length > 1) this.#giveUp(why);
    else this.#end(why);
  }

  #end(why: string): void {
    if (this.#over !== undefined) return;
    this.#over = why;
    this.session.leave(this.entries.id);
    this.#abort.abort(() => lockLost(this.name, why));
    this.#onOver?.();
  }

  /** Is called once when it is over, also where that is so already. */
  onOver(fn: () => void): void {
    if (this.#over === undefined) this.#onOver = fn;
    else fn();
  }

  /** Asks whoever works under it to stop. It is held until that has happened. */
  stopWork(reason: unknown): void {
    this.#abort.abort(() => reason);
  }

  /** What is done under it: the store does not close before that has ended, if it is given the time. */
  during<T>(work: Promise<T>): Promise<T> {
    this.#work = work;
    return work;
  }

  async stop(): Promise<void> {
    this.stopWork(new CoterieError('ERR_CLOSED', { message: `${this.name}: the store is closing` }));
    await this.#work?.catch(() => undefined);
  }

  /**
   * Asks the store for something that lets others in. They may be there before the answer is here, so nobody relies on
   * this from the question on. Where the answer is lost it is given up: others may be there.
   *
   * @param ask ends this, by `lost`, when the store has done it
   */
  async giveAway(ask: () => Promise<void>): Promise<void> {
    this.#giving = true;
    // The deletion that `ask` causes is not a loss.
    this.session.unguard(this.entries.id);
    try {
      await ask();
    } catch (error) {
      if (mayBeApplied(error)) this.#giveUp('it may have been handed over');
      throw error;
    } finally {
      this.#giving = false;
      this.#guard();
    }
  }

  /** Its entries are removed in the background, however often that has to be tried. */
  #giveUp(why: string): void {
    this.#end(why);
    this.session.remove(...this.#removals());
  }

  /**
   * Gives it back, once.
   *
   * @returns false when it was gone already
   * @throws CoterieError what kept the store from answering; it is removed all the same, as soon as that is possible
   */
  release(opts?: CallOptions): Promise<boolean> {
    // Only the first one gives anything back.
    if (this.#released !== undefined) return this.#released.then(() => false);
    return (this.#released = this.#release(opts));
  }

  async #release(opts: CallOptions | undefined): Promise<boolean> {
    if (!this.#kept) {
      this.lost('its session was not renewed in time');
      return false;
    }
    this.#end('it was released');
    const removals = this.#removals();
    try {
      const { results } = await this.#kv.txn({ success: removals }, opts);
      return results.every(({ deleted }) => deleted > 0);
    } catch (error) {
      this.session.remove(...removals);
      if (error instanceof CoterieError && error.code === 'ERR_CLOSED') return false;
      throw error;
    }
  }

  #removals(): DeleteOp<string, Ticket>[] {
    return this.entries.keys.map((key) => this.#kv.op.delete(key));
  }

  /** As `release`, for whoever has no use for an error: what is left is removed in the background. */
  async close(): Promise<void> {
    await this.release().catch(() => undefined);
  }
}
