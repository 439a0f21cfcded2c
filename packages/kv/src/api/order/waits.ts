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

interface Waiter {
  readonly probe: Probe;
  readonly fail: (error: unknown) => void;
  /** Its unanswered probe. It never rejects. */
  probing?: Promise<unknown> | undefined;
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
  async until(listen: (wake: () => void) => void, { signal, timeoutMs }: CallControl, probe: Probe): Promise<void> {
    throwIfAborted(signal);
    let unlisten: (() => void) | undefined;
    let stop: (() => void) | undefined;
    try {
      await new Promise<void>((resolve, fail) => {
        const waiter: Waiter = { probe, fail };
        unlisten = signal && onceAborted(signal, resolve);
        if (timeoutMs === undefined) stop = this.#watch(waiter);
        else if (timeoutMs > 0) stop = this.#every(timeoutMs, () => fail(timedOut(timeoutMs)));
        // In an outage, the call's own request would start a second timeout.
        listen(() => (waiter.probing === undefined ? resolve() : void waiter.probing.then(() => resolve())));
      });
    } finally {
      unlisten?.();
      stop?.();
    }
    throwIfAborted(signal);
  }

  #watch(waiter: Waiter): () => void {
    if (this.#waiters.size === 0) {
      this.#hasMoved = false;
      this.#stopTimer = this.#every(stalledMs, () => this.#probeIfStalled());
    }
    this.#waiters.add(waiter);
    return () => {
      if (this.#waiters.delete(waiter) && this.#waiters.size === 0) this.#stopTimer!();
    };
  }

  #probeIfStalled(): void {
    const sent = new Map<Probe, Promise<unknown>>();
    for (const waiter of this.#hasMoved ? [] : this.#waiters) {
      if (waiter.probing !== undefined) continue;
      if (!sent.has(waiter.probe)) sent.set(waiter.probe, waiter.probe());
      waiter.probing = sent.get(waiter.probe)!.then(() => (waiter.probing = undefined), waiter.fail);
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
