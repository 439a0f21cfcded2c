import type { Call } from './calls.js';

/** A large prime. Steps of this size visit every key once before any repeats, and spread over the whole store. */
const stride = 2_654_435_761;

/** Makes calls in closed loops. Every build gets the same keys in the same order. */
export class Callers {
  readonly #call: Call;
  readonly #keys: number;
  readonly #step: number;
  #key = 0;

  constructor(call: Call, keys: number) {
    this.#call = call;
    this.#keys = keys;
    this.#step = stride % keys;
  }

  /** Makes `calls` calls in all, `callers` at a time. */
  async run(calls: number, callers: number): Promise<void> {
    const call = this.#call;
    let left = calls;
    const loop = async (): Promise<void> => {
      while (left-- > 0) {
        this.#key = (this.#key + this.#step) % this.#keys;
        const result = await call.make(this.#key);
        if (call.succeeded?.(result) === false) throw new Error(`a call returned ${JSON.stringify(result)}`);
      }
    };
    await Promise.all(Array.from({ length: callers }, loop));
  }
}
