import type { CallOptions } from '@coterie/kv';
import { Call } from '../kernel/call.js';
import type { RecipeClock } from '../kernel/system-clock.js';

/**
 * A call of several requests that waits for no other process. Without `timeoutMs` each request has the store's default
 * timeout, so the call fails without a quorum instead of hanging.
 */
export class Deadline extends Call {
  readonly #explicit: boolean;

  constructor({ signal, timeoutMs }: CallOptions, clock: RecipeClock) {
    super({ signal, timeoutMs }, clock);
    this.#explicit = timeoutMs !== undefined;
  }

  override rest(): CallOptions {
    return this.#explicit ? super.rest() : { signal: this.signal };
  }
}
