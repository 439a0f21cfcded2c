import { createHash } from 'node:crypto';
import { CoterieError, hasCode, invalid } from '@coterie/errors';
import { clear, type AnyKv, type CallOptions, type Kv } from '@coterie/kv';
import { adapterView, storedTtlMs } from '../adapters/text-store.js';

/** Options of the rate-limit stores. */
export interface RateLimitStoreOptions {
  /** The prefix of all keys. Required for Express. Otherwise, the default is `'rate-limit/'`. */
  prefix?: string | undefined;
  /** How long a request waits for each commit, in ms. Default: the `requestTimeoutMs` of the `Kv`. */
  timeoutMs?: number | undefined;
  /**
   * How many hits per key this process may answer from memory before they are committed. A client can then exceed its
   * limit by that many requests per process and window. Default 0: each request waits for a commit.
   */
  slack?: number | undefined;
}

/** A counter's value, and the time until it starts again. */
export interface Window {
  readonly hits: number;
  readonly remainingMs: number;
}

/** Given a counter's value, returns the value and the lifetime in ms that replace it, if any. */
export type Penalty = (hits: number) => readonly [value: number, ms: number] | undefined;

/** Adjacent calls of one kind on one key, which share a commit. */
interface Merged {
  readonly kind: string;
  readonly result: Promise<Window>;
  readonly start: (failure: CoterieError | undefined) => void;
  calls: number;
}

/** Beyond this many waiting requests, a store fails with ERR_OVERLOADED. */
const waitingMax = 100_000;
const none: Window = { hits: 0, remainingMs: 0 };

/** Short printable text stays readable. Anything else is hashed, so that it cannot be too long or contain a `/`. */
export function keyPart(given: unknown): string {
  const text = String(given);
  return /^[\w.:@-]{1,128}$/.test(text) ? text : `#${createHash('sha256').update(text, 'utf16le').digest('base64url')}`;
}

/** Fixed-window counters. A key has one round of writes in flight, and calls that arrive meanwhile share the next. */
export class WindowCounters {
  protected readonly kv: Kv;
  protected readonly call: CallOptions;
  readonly #waiting = new Map<string, Merged[]>();
  #calls = 0;

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(kv: AnyKv, options: RateLimitStoreOptions) {
    this.kv = adapterView(kv, options, { prefix: true, timeoutMs: true, slack: true }, 'rate-limit/');
    const { timeoutMs } = options;
    if (timeoutMs !== undefined && !(typeof timeoutMs === 'number' && timeoutMs > 0))
      throw invalid('timeoutMs', 'must be a positive number of ms');
    this.call = { timeoutMs };
  }

  /** Counts a hit. @param rule names the penalty, because hits with different ones cannot share a commit */
  async hit(key: string, windowMs: number, rule = '', penalty?: Penalty): Promise<Window> {
    const { result, index, merged } = this.#merge(key, `hit ${windowMs} ${rule}`, async (calls) => {
      const added = await this.kv.add(key, calls, { ...this.call, ttlMs: lifetime(windowMs) });
      // A counter without a TTL, which only another writer can create, would block its client forever.
      const hits = added.remainingMs === undefined ? calls : added.value;
      const [value, ms] = penalty?.(hits) ?? (added.remainingMs === undefined ? [hits, windowMs] : []);
      if (ms !== undefined) await this.kv.put(key, String(value), { ...this.call, ttlMs: lifetime(ms) });
      return { hits, remainingMs: ms ?? added.remainingMs! };
    });
    const { hits, remainingMs } = await result;
    return { hits: hits - merged.calls + index + 1, remainingMs };
  }

  /** Takes a hit back. An expired counter is not created again. */
  async refund(key: string): Promise<void> {
    await this.#merge(key, 'refund', async (calls) => {
      // One by one, so that those above zero succeed. They still share a commit.
      await Promise.all(Array.from({ length: calls }, () => this.kv.add(key, -1, { ...this.call, min: 0 })));
      return none;
    }).result;
  }

  async reset(key: string): Promise<void> {
    await this.#merge(key, 'reset', () => this.kv.delete(key, this.call).then(() => none)).result;
  }

  /** Reads a counter after this process's earlier calls. It has 0 hits if it does not exist. */
  async read(key: string): Promise<Window> {
    // A read does not keep its place among the writes of its round, so it starts after that round.
    if (this.#waiting.has(key)) await this.#merge(key, 'wait', () => Promise.resolve(none)).result;
    return this.#merge(key, 'read', async () => {
      const [entry, ttl] = await Promise.all([this.kv.get(key, this.call), this.kv.ttl(key, this.call)]);
      return entry === undefined || !ttl || ttl === Infinity ? none : { hits: Number(entry.value), remainingMs: ttl };
    }).result;
  }

  async clear(prefix: string): Promise<void> {
    await clear(this.kv, { prefix }, this.call);
  }

  /** Whether calls on the key are waiting or in flight. */
  protected isBusy(key: string): boolean {
    return this.#waiting.has(key);
  }

  /** Makes a write the current round of a key that is not busy. @param write resolves with its error, if any */
  protected queueBehind(key: string, write: Promise<unknown>): void {
    const waiting: Merged[] = [];
    this.#waiting.set(key, waiting);
    void write.then((error) => this.#run(key, waiting, isUnreachable(error) ? error : undefined));
  }

  #merge(key: string, kind: string, work: (calls: number) => Promise<Window>) {
    if (this.#calls >= waitingMax)
      throw new CoterieError('ERR_OVERLOADED', { message: `${waitingMax} requests wait for the rate-limit store` });
    let waiting = this.#waiting.get(key);
    if (waiting === undefined) {
      this.#waiting.set(key, (waiting = []));
      // Fake timers replace `queueMicrotask`.
      void Promise.resolve(waiting).then((calls) => this.#run(key, calls));
    }
    if (waiting.at(-1)?.kind !== kind) {
      let start!: Merged['start'];
      const result = new Promise<CoterieError | undefined>((resolve) => (start = resolve)).then((failure) =>
        failure === undefined ? work(next.calls) : Promise.reject(failure),
      );
      const next: Merged = { kind, result, start, calls: 0 };
      waiting.push(next);
    }
    const merged = waiting.at(-1)!;
    this.#calls++;
    return { result: merged.result, index: merged.calls++, merged };
  }

  async #run(key: string, waiting: Merged[], outage?: CoterieError): Promise<void> {
    while (waiting.length > 0) {
      const round = waiting.splice(0);
      for (const { start } of round) start(outage);
      const ends = await Promise.allSettled(round.map(({ result }) => result));
      for (const { calls } of round) this.#calls -= calls;
      // Calls that have waited behind a timeout fail with it. Otherwise their timeouts would add up.
      const errors = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason as CoterieError] : []));
      outage = outage ? undefined : errors.find(isUnreachable);
    }
    this.#waiting.delete(key);
  }
}

const isUnreachable = (error: unknown): error is CoterieError => hasCode(error, 'ERR_TIMEOUT', 'ERR_NO_LEADER');

/** An endless window gets a century, because a counter without a TTL counts as damaged. */
export const lifetime = (ms: number): number => storedTtlMs(ms) ?? 100 * 365 * 86_400_000;
