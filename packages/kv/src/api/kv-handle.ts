import type { KvEngine } from '../engine/engine.js';
import { KvRoot, type CreateKvOptions } from './create-kv.js';
import { KvLifecycle } from './runtime/lifecycle.js';
import type { KvLimits } from './limits.js';
import { holdingEngine, ProcessHold } from './runtime/process-hold.js';
import { systemClock } from './runtime/system-time.js';

/** What a handle needs besides its engine. */
export interface KvHandleParts extends Omit<CreateKvOptions, 'lifecycle'> {
  readonly limits: Partial<KvLimits>;
  /** `close` resolves within this time, in ms. */
  readonly closeTimeoutMs: number;
  /** A handler that `onClose` registered has failed. */
  readonly onHandlerError: (error: unknown) => void;
  /** Sets whether the handle keeps the process alive. */
  keepAlive(on: boolean): void;
  /** Stops the engine; called once, when the handlers have run. */
  closeEngine(): Promise<unknown>;
}

/** The application's handle of an open engine: its `Kv`, `close`, and whether it keeps the process alive. */
export class KvHandle extends KvRoot implements AsyncDisposable {
  protected readonly lifecycle: KvLifecycle;
  /** For calls that bypass the `Kv`. */
  protected readonly hold: ProcessHold;
  readonly #parts: KvHandleParts;
  #closing: Promise<void> | undefined;

  constructor(engine: KvEngine, parts: KvHandleParts) {
    const lifecycle = new KvLifecycle();
    const hold = new ProcessHold();
    super(holdingEngine(engine, hold), { ...parts, lifecycle });
    this.lifecycle = lifecycle;
    this.hold = hold;
    this.#parts = parts;
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.hold.during(this.#close());
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  ref(): this {
    this.hold.storeHolds(true);
    this.#parts.keepAlive(true);
    return this;
  }

  unref(): this {
    this.hold.storeHolds(false);
    this.#parts.keepAlive(false);
    return this;
  }

  /** The handlers run first, while calls are still served. They get at most half of the time. */
  async #close(): Promise<void> {
    const [clock, timeout] = [this.#parts.clock?.forCalls ?? systemClock, new AbortController()];
    this.lifecycle.timeoutMs = Math.ceil(this.#parts.closeTimeoutMs / 2);
    const timer = clock.setInterval(() => timeout.abort(), this.lifecycle.timeoutMs);
    await this.lifecycle.runHandlers(this.#parts.onHandlerError, timeout.signal);
    clock.clearInterval(timer);
    this.lifecycle.close();
    await this.#parts.closeEngine();
    // Nothing is left to wait for.
    this.hold.storeHolds(true);
  }
}
