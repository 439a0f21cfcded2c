import { CoterieError } from '@coterie/errors';
import { startInterval } from '@coterie/system';
import type { CallControl } from '../../engine/engine.js';
import { throwIfAborted } from '../options/call-control.js';
import { onceAborted } from '../runtime/abort-listeners.js';
import type { KvClock } from '../runtime/system-time.js';

/** When no call has succeeded for this long, the waiting ones check whether the cluster still answers. */
const stalledMs = 1_000;

/** A request that fails as the waiting call would in an outage. Calls with the same function share one request. */
export type Probe = () => Promise<unknown>;

/** A call that waits. */
export interface Waiter {
  readonly probe: Probe;
  fail(error: unknown): void;
  /** Is called when its signal aborts. */
  checkSignal(): void;
  /** Its unanswered probe. It never rejects. */
  probing?: Promise<unknown> | undefined;
  unlisten?: (() => void) | undefined;
  stopTimer?: (() => void) | undefined;
}

/**
 * Ends the wait of a call at its signal or timeout.
 *
 * Only the engine knows the default timeout, and restarts it while writes advance. In an outage, the calls of a line
 * would use it up one after the other. So while nothing succeeds, they send probes, and fail with those.
 */
export class Waits {
  readonly #clock: KvClock;
  /** The calls with the default timeout. */
  readonly #waiters = new Set<Waiter>();
  #hasMoved = false;
  #stopTimer: (() => void) | undefined;

  constructor(clock: KvClock) {
    this.#clock = clock.forCalls ?? clock;
  }

  /** Notes that a call has succeeded. */
  moved(): void {
    this.#hasMoved = true;
  }

  /**
   * Resolves when `listen` calls its argument.
   *
   * @throws CoterieError ERR_ABORTED, ERR_TIMEOUT, and the errors of the probe
   */
  async until(listen: (wake: () => void) => void, control: CallControl, probe: Probe): Promise<void> {
    throwIfAborted(control.signal);
    let waiter!: Waiter;
    try {
      await new Promise<void>((resolve, fail) => {
        waiter = { probe, fail, checkSignal: resolve, probing: undefined, unlisten: undefined, stopTimer: undefined };
        this.begin(waiter, control);
        // In an outage, the call's own request would start a second timeout.
        listen(() => (waiter.probing === undefined ? resolve() : void waiter.probing.then(() => resolve())));
      });
    } finally {
      this.end(waiter);
    }
    throwIfAborted(control.signal);
  }

  /** Watches a wait until `end`. */
  begin(waiter: Waiter, { signal, timeoutMs }: CallControl): void {
    waiter.unlisten = signal && onceAborted(signal, () => waiter.checkSignal());
    if (timeoutMs === undefined) this.#watch(waiter);
    else if (timeoutMs > 0) waiter.stopTimer = this.#every(timeoutMs, () => waiter.fail(timedOut(timeoutMs)));
  }

  /** Idempotent. */
  end(waiter: Waiter): void {
    waiter.unlisten?.();
    waiter.stopTimer?.();
    waiter.unlisten = waiter.stopTimer = undefined;
    if (this.#waiters.delete(waiter) && this.#waiters.size === 0) this.#stopTimer!();
  }

  #watch(waiter: Waiter): void {
    if (this.#waiters.size === 0) {
      this.#hasMoved = false;
      this.#stopTimer = this.#every(stalledMs, () => this.#probeIfStalled());
    }
    this.#waiters.add(waiter);
  }

  #probeIfStalled(): void {
    const sent = new Map<Probe, Promise<unknown>>();
    for (const waiter of this.#hasMoved ? [] : this.#waiters) {
      if (waiter.probing !== undefined) continue;
      if (!sent.has(waiter.probe)) sent.set(waiter.probe, waiter.probe());
      waiter.probing = sent.get(waiter.probe)!.then(
        () => (waiter.probing = undefined),
        (error: unknown) => waiter.fail(error),
      );
    }
    this.#hasMoved = false;
  }

  #every(ms: number, fn: () => void): () => void {
    const timer = startInterval((step, stepMs) => this.#clock.setInterval(step, stepMs), fn, ms);
    return () => this.#clock.clearInterval(timer);
  }
}

function timedOut(timeoutMs: number): CoterieError {
  return new CoterieError('ERR_TIMEOUT', { message: `the call waited ${timeoutMs} ms for earlier calls of its key` });
}
