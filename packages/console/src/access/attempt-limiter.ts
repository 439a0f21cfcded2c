import { monotonicNow } from '@coterie/system';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';

/** Limits failed sign-ins per address. A success does not reset the count, or one account could guess at another. */
export class AttemptLimiter {
  /** In the order in which the windows end. */
  readonly #windows = new Map<string, { readonly endMs: number; failures: number }>();
  readonly #now: () => number;

  constructor(now = monotonicNow) {
    this.#now = now;
  }

  /** @throws HttpError 429 if the address must wait */
  check(address: string): void {
    const nowMs = this.#now();
    for (const [each, { endMs }] of this.#windows) if (endMs <= nowMs) this.#windows.delete(each);
    const own = this.#windows.get(address);
    const blocked = own ? own.failures >= limits.signInFailures : this.#windows.size >= limits.signInAddresses;
    if (!blocked) return;
    const seconds = Math.ceil(((own ?? [...this.#windows.values()][0]!).endMs - nowMs) / 1000);
    throw new HttpError(429, `too many failed sign-ins: try again in ${seconds} s`, { 'retry-after': `${seconds}` });
  }

  fail(address: string): void {
    const window = this.#windows.get(address) ?? { endMs: this.#now() + limits.signInWindowMs, failures: 0 };
    window.failures++;
    this.#windows.set(address, window);
  }
}
