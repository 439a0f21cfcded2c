import { CoterieError } from '@coterie/errors';
import type { CallOptions, Compare, DeleteOp, Kv } from '@coterie/kv';
import { isForbidden, lockLost, mayBeApplied, storeIsClosed } from './errors.js';
import type { Hold } from './hold.js';
import { LazySignal } from './lazy-signal.js';
import { lockMeterOf } from './meters.js';
import { refuse } from './pacing.js';
import type { Ticket } from './queue.js';
import { report } from './report.js';
import type { Session, SessionDependent } from './session.js';
import type { RecipeClock } from './system-clock.js';
import { briefly, isClosing, unlessClosing } from './task-scope.js';

/** The entries that one acquisition created, in one revision. */
export interface Entries {
  readonly id: string;
  /** They are created and released together. If one is deleted, the acquisition is lost. */
  readonly keys: readonly string[];
  /** The revision that created them, which is larger than the token of every earlier holder. */
  readonly token: number;
  /** The time in their tickets. */
  readonly at?: number;
}

/** A hold in the cluster, from its admission until it is released or lost. */
export class Holding implements Hold, SessionDependent {
  readonly mode = 'cluster';
  readonly token: number;
  readonly entries: Entries;
  readonly name: string;
  readonly session: Session;
  phase: SessionDependent['phase'];
  readonly #kv: Kv<string, Ticket>;
  readonly #seenAt: number;
  readonly #abort = new LazySignal();
  /** Why it has ended. */
  #endReason: string | undefined;
  /** A handover is in flight. */
  #handingOver = false;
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
    if (this.#endReason === undefined) this.session.guard(this.#kv, { id, keys, revision: this.#seenAt });
  }

  get clock(): RecipeClock {
    return this.session.clock;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Whether it is certainly held. The session reads the clock, so late timers do not matter. */
  get held(): boolean {
    return !this.#handingOver && this.#exists;
  }

  /** Whether its entries exist, as far as this process can know. */
  get #exists(): boolean {
    return this.#endReason === undefined && this.session.held;
  }

  get released(): boolean {
    return this.#released !== undefined;
  }

  remainingMs(): number {
    return this.held ? this.session.lease.remainingMs() : 0;
  }

  /** @throws CoterieError ERR_LOCK_LOST */
  assertHeld(): void {
    if (this.held) return;
    const why =
      this.#endReason ?? (this.#handingOver ? 'it is being handed over' : 'its session was not renewed in time');
    throw lockLost(this.name, why);
  }

  /** A compare that passes while this is held. */
  cmp(): Compare<string, Ticket> {
    return this.#kv.cmp.createRevision(this.entries.keys[0]!, '==', this.token);
  }

  fence(): Compare<string, Ticket>[] {
    return this.entries.keys.map((key) => this.#kv.cmp.createRevision(key, '==', this.token));
  }

  lost(why: string): void {
    // A handover and the store's closing end it on purpose.
    if (this.#endReason === undefined && !this.#handingOver && !isClosing(this.#kv)) {
      const meter = lockMeterOf(this.#kv, this.entries.keys[0]!);
      if (meter !== undefined) meter.lost++;
    }
    // If only some of its keys were deleted, the others would block their queues for as long as the session lives.
    if (this.#endReason === undefined && this.entries.keys.length > 1) this.#giveUp(why);
    else this.#end(why);
  }

  #end(why: string): void {
    if (this.#endReason !== undefined) return;
    this.#endReason = why;
    this.session.leave(this.entries.id);
    this.#abort.abort(() => lockLost(this.name, why));
    this.#onOver?.();
  }

  /** Calls `fn` once when the hold ends, or at once if it has. */
  onOver(fn: () => void): void {
    if (this.#endReason === undefined) this.#onOver = fn;
    else fn();
  }

  stopWork(reason: unknown): void {
    this.#abort.abort(() => reason);
  }

  during<T>(work: Promise<T>): Promise<T> {
    this.#work = work;
    return work;
  }

  async stop(): Promise<void> {
    this.stopWork(new CoterieError('ERR_CLOSED', { message: `${this.name}: the store is closing` }));
    await this.#work?.catch(() => undefined);
    // The caller of `during` has resumed first, so a lock's `run` has begun its release.
    if (this.#released !== undefined) await briefly(this.#kv, this.clock, this.#released);
  }

  /**
   * Runs a write that admits other holders. They may start before its response arrives, so this does not count as held
   * from the moment it is sent. If its outcome is unknown, the hold is given up.
   *
   * @param ask must call `lost` if the write succeeds
   */
  async handOver(ask: () => Promise<void>): Promise<void> {
    this.#handingOver = true;
    // The deletion that `ask` causes is not a loss.
    this.session.unguard(this.entries.id);
    try {
      await ask();
    } catch (error) {
      if (mayBeApplied(error)) this.#giveUp('it may have been handed over');
      throw error;
    } finally {
      this.#handingOver = false;
      this.#guard();
    }
  }

  /** Its entries are removed in the background, with as many retries as needed. */
  #giveUp(why: string): void {
    this.#end(why);
    this.session.remove(...this.#removals());
  }

  /**
   * @returns false if it was already released or lost
   * @throws CoterieError if the store does not respond; the entries are still removed as soon as possible
   */
  release(opts?: CallOptions): Promise<boolean> {
    if (this.#released !== undefined)
      return this.#released.then(
        () => false,
        (error: unknown) => refuse(this.#kv, error),
      );
    return (this.#released = this.#release(opts));
  }

  async #release(opts: CallOptions | undefined): Promise<boolean> {
    if (!this.#exists) {
      this.lost('its session was not renewed in time');
      return false;
    }
    this.#end('it was released');
    const { keys } = this.entries;
    try {
      if (keys.length === 1) return (await this.#kv.delete(keys[0]!, opts)).deleted > 0;
      const { results } = await this.#kv.txn({ success: this.#removals() }, opts);
      return results.every(({ deleted }) => deleted > 0);
    } catch (error) {
      this.session.remove(...this.#removals());
      if (storeIsClosed(error)) return false;
      throw error;
    }
  }

  #removals(): DeleteOp<string, Ticket>[] {
    return this.entries.keys.map((key) => this.#kv.op.delete(key));
  }

  /**
   * Like `release`, but never rejects. Remaining entries are removed in the background. In a closing store, the caller
   * may be work that hooks wait for, so the wait is brief. That store finally awaits the lease's revocation, which
   * follows this write.
   */
  async close(): Promise<void> {
    const released = this.release().catch((error: unknown) => {
      // The session's retry would report it, but may not get that far.
      if (isClosing(this.#kv) && isForbidden(error))
        report(this.session.logger, `${this.name}: releasing failed`, error);
    });
    await unlessClosing(this.#kv, released);
    if (isClosing(this.#kv)) await briefly(this.#kv, this.clock, released);
  }
}
