import { CoterieError } from '@coterie/errors';
import type { AnyKv } from '@coterie/kv';
import { lockLost } from '../kernel/errors.js';
import type { Hold } from '../kernel/hold.js';
import type { RecipeClock } from '../kernel/system-clock.js';
import { afterGrace, TaskScope } from '../kernel/task-scope.js';

/** A lock among the callers of this process, unknown to the store. */
export class LocalHolding implements Hold {
  readonly mode = 'degraded';
  /** Lower than every real token, so systems that check tokens refuse it. */
  readonly token = 0;
  readonly name: string;
  readonly clock: RecipeClock;
  readonly #leave: () => void;
  readonly #scope: TaskScope;
  readonly #abort = new AbortController();
  #endReason: string | undefined;
  #released = false;
  #work: Promise<unknown> | undefined;

  /** @param leave admits the next caller */
  constructor(kv: AnyKv, name: string, clock: RecipeClock, leave: () => void) {
    this.name = name;
    this.clock = clock;
    this.#leave = leave;
    this.#scope = new TaskScope(() => afterGrace(kv, () => this.#stop())).closeWith(kv, 'work');
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get held(): boolean {
    return this.#endReason === undefined;
  }

  get released(): boolean {
    return this.#released;
  }

  remainingMs(): number {
    return this.held ? Infinity : 0;
  }

  assertHeld(): void {
    if (this.#endReason !== undefined) throw lockLost(this.name, this.#endReason);
  }

  cmp(): never {
    const message = `${this.name} is held only within this process: the cluster could not be reached, and cannot verify it`;
    throw new CoterieError('ERR_DEGRADED', { message, outcome: 'not-applied' });
  }

  lost(why: string): void {
    if (this.#endReason !== undefined) return;
    this.#endReason = why;
    this.#scope.detach();
    this.#abort.abort(lockLost(this.name, why));
    this.#leave();
  }

  stopWork(reason: unknown): void {
    this.#abort.abort(reason);
  }

  during<T>(work: Promise<T>): Promise<T> {
    this.#work = work;
    return work;
  }

  async #stop(): Promise<void> {
    this.stopWork(new CoterieError('ERR_CLOSED', { message: `${this.name}: the store is closing` }));
    await this.#work?.catch(() => undefined);
    this.lost('the store is closed');
  }

  release(): Promise<boolean> {
    const { held } = this;
    this.#released = true;
    this.lost('it was released');
    return Promise.resolve(held);
  }

  async close(): Promise<void> {
    await this.release();
  }
}
