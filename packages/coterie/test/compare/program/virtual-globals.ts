// Adapters and third-party libraries use the time and randomness of the process. This module replaces both, and must
// be evaluated before Coterie, which captures them.
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import type { KvClock } from '@coterie/kv';

/** The wall-clock time at which each cluster starts. */
export const epochMs = Date.UTC(2030, 0, 1);

let clock: KvClock | undefined;
let [numberState, byteState] = [1, 1];

/** Restarts the random sequences, so that no cell depends on an earlier one. Without a clock, time stands still. */
export function useClock(next: KvClock | undefined): void {
  clock = next;
  numberState = byteState = 20_300_101;
}

class VirtualTimer {
  #cancel: (() => void) | undefined;

  constructor(
    readonly fn: () => void,
    readonly ms: number,
    readonly repeats: boolean,
  ) {
    this.refresh();
  }

  refresh(): this {
    this.close();
    const own = clock;
    const handle = own?.setInterval(() => {
      if (!this.repeats) this.close();
      this.fn();
    }, this.ms);
    this.#cancel = () => own?.clearInterval(handle);
    return this;
  }

  close(): void {
    this.#cancel?.();
  }

  readonly ref = () => this;
  readonly unref = () => this;
}

const start =
  (repeats: boolean) =>
  (fn: (...args: unknown[]) => void, ms = 1, ...args: unknown[]) =>
    new VirtualTimer(() => fn(...args), ms, repeats);
const stop = (timer?: Partial<VirtualTimer>) => timer?.close?.();
for (const owner of [globalThis, timers])
  Object.assign(owner, { setTimeout: start(false), setInterval: start(true), clearTimeout: stop, clearInterval: stop });

AbortSignal.timeout = (ms) => {
  const controller = new AbortController();
  setTimeout(() => controller.abort(new DOMException('timed out', 'TimeoutError')), ms);
  return controller.signal;
};

performance.now = () => clock?.now() ?? 0;
Date.now = () => clock?.wallNow?.() ?? epochMs;
globalThis.Date = new Proxy(Date, {
  construct: (target, args, newTarget) => Reflect.construct(target, args.length > 0 ? args : [Date.now()], newTarget),
});

// The "minimal standard" generator of Park and Miller.
const modulus = 2 ** 31 - 1;
const next = (state: number) => (state * 48_271) % modulus;
Math.random = () => (numberState = next(numberState)) / modulus;
Object.assign(crypto, {
  randomInt: (bound: number) => Math.floor(Math.random() * bound),
  randomBytes: (length: number) => Buffer.from(Array.from({ length }, () => (byteState = next(byteState)) % 256)),
});
syncBuiltinESMExports();
