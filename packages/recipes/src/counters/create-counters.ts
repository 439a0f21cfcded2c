import { CoterieError, invalidWrite } from '@coterie/errors';
import type { AddOp, AnyKv, CallOptions, GetOptions, Kv } from '@coterie/kv';
import { checkKv, optionsOf } from '../kernel/arguments.js';
import { keyOf } from '../kernel/names.js';

/** Bounds for the result of an addition, and for the counter's lifetime. */
export interface CounterBounds {
  min?: number | undefined;
  max?: number | undefined;
  /**
   * If this addition creates the counter, it returns to 0 after this time. From feature level 10, the
   * same applies to a counter that has no TTL and is at or below 0.
   */
  ttlMs?: number | undefined;
}

/** An atomic counter shared by all processes. */
export interface Counter {
  readonly name: string;
  /**
   * Adds `n` in one replicated operation. Concurrent additions cause no retries.
   *
   * @param n a safe integer, negative to subtract
   * @returns the new value
   * @throws CoterieError ERR_CONFLICT if the result would exceed the bounds or the safe integer range; nothing changes
   */
  add(n: number | bigint, opts?: CallOptions & CounterBounds): Promise<number>;
  /** Returns the current value, which is 0 before the first addition. */
  get(opts?: GetOptions): Promise<number>;
  /** Builds the addition as a transaction operation. Its bounds act as additional compares of its branch. */
  addOp(n: number | bigint, bounds?: CounterBounds): AddOp<string, string>;
}

/** A sequence of unique numbers that increase in commit order. A caller that crashes leaves a gap. */
export interface Sequence {
  readonly name: string;
  /**
   * Returns the next number, starting at 1.
   *
   * @throws CoterieError ERR_CONFLICT after the largest safe integer
   */
  next(opts?: CallOptions): Promise<number>;
  /**
   * Builds a transaction operation that takes the next number. The number is consumed only if its branch runs,
   * atomically with the branch's other writes.
   */
  nextOp(): AddOp<string, string>;
}

/** Creates counters and sequences by name. */
export interface Counters {
  /**
   * Returns the counter with this name.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  counter(name: string): Counter;
  /**
   * Returns the sequence with this name.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  sequence(name: string): Sequence;
}

function asNumber(n: number | bigint): number {
  const number = typeof n === 'bigint' ? Number(n) : n;
  if (!Number.isSafeInteger(number)) throw invalidWrite('n', 'must be a safe integer');
  return number;
}

class StoredCounter implements Counter {
  readonly name: string;
  readonly #kv: Kv;
  readonly #key: string;

  constructor(kv: Kv, name: string, key: string) {
    this.name = name;
    this.#kv = kv;
    this.#key = key;
  }

  async add(n: number | bigint, opts?: CallOptions & CounterBounds): Promise<number> {
    const given = optionsOf(opts, ['signal', 'timeoutMs', 'min', 'max', 'ttlMs']);
    // A bound is always set, so that an overflow is a result instead of an error.
    const max = given.max ?? Number.MAX_SAFE_INTEGER;
    const { ok, value } = await this.#kv.add(this.#key, asNumber(n), { ...given, max });
    if (ok) return value;
    const message = `'${this.name}' is ${value}: adding ${n} would exceed its bounds`;
    throw new CoterieError('ERR_CONFLICT', { message, outcome: 'not-applied' });
  }

  async get(opts?: GetOptions): Promise<number> {
    const entry = await this.#kv.get(this.#key, opts);
    if (entry === undefined) return 0;
    const number = Number(entry.value);
    if (entry.value !== '' && Number.isSafeInteger(number)) return number;
    throw new CoterieError('ERR_NOT_A_NUMBER', { message: `'${this.name}' holds a value that is not a number` });
  }

  addOp(n: number | bigint, bounds?: CounterBounds): AddOp<string, string> {
    return this.#kv.op.add(this.#key, asNumber(n), bounds);
  }
}

/**
 * Creates counters and sequences on a store. Uses no resources until one is used.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @example
 * ```ts
 * import { createCounters, type Kv } from 'coterie';
 *
 * export async function invoice(kv: Kv, text: string): Promise<number> {
 *   const { counter, sequence } = createCounters(kv);
 *   await counter('invoices/open').add(1, { max: 100 });
 *   const number = await sequence('invoice').next();
 *   await kv.put(`invoices/${number}`, text);
 *   return number;
 * }
 * ```
 */
export function createCounters(kv: AnyKv): Counters {
  checkKv(kv);
  const view: Kv = kv.withEncoding({ key: 'utf8', value: 'utf8' });
  return {
    counter: (name) => new StoredCounter(view, name, keyOf('counter', name)),
    sequence(name) {
      const numbers = new StoredCounter(view, name, keyOf('sequence', name));
      return {
        name,
        next: async (opts) => numbers.add(1, optionsOf(opts, ['signal', 'timeoutMs'])),
        nextOp: () => numbers.addOp(1),
      };
    },
  };
}
