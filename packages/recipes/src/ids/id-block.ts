import { CoterieError, invalidWrite } from '@coterie/errors';
import type { CallOptions, Closable, Kv } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { callOptions, optionsOf } from '../kernel/arguments.js';
import { loggerOf } from '../kernel/background.js';
import { countHandle, unclosedHandles } from '../kernel/handle-count.js';
import { checkInteger } from '../kernel/numbers.js';
import { isClosed, nextTurn } from '../kernel/pacing.js';
import type { RecipeClock } from '../kernel/system-clock.js';
import { TaskScope } from '../kernel/task-scope.js';
import { waitLimits, within } from '../kernel/waiting.js';

/** Options of an id generator. */
export interface IdBlockOptions {
  /** The number of ids reserved at once, from 1 to 1,000,000. Default 1,000. A crash loses the unused ones. */
  size?: number | undefined;
  /** The largest id allowed. Default: the largest safe integer. */
  max?: number | undefined;
}

/**
 * A generator of positive safe integers. Ids are unique among all generators with this name in the store, but are not
 * ordered across generators.
 *
 * Blocks are reserved in advance, so an id needs no round trip. No id is issued twice: a block is used only after its
 * reservation is confirmed, and is skipped if the outcome is unknown. A crash or `close()` loses the rest of a block.
 * If the counter's key is deleted, other generators can repeat this one's ids.
 */
export interface IdBlock extends Closable {
  readonly name: string;
  /** The number of reserved ids that are still available. */
  readonly remaining: number;
  /**
   * Returns the next id synchronously.
   *
   * @throws CoterieError ERR_OVERLOADED (retryable) if no id is available, so `await ready()` first; ERR_CONFLICT once
   *   `max` is reached; ERR_CLOSED
   */
  next(): number;
  /**
   * Resolves once an id is available. Another caller may take it first; `take()` avoids that race.
   *
   * @throws CoterieError the error that prevented the reservation, such as ERR_NO_LEADER or ERR_TIMEOUT; ERR_CONFLICT,
   *   ERR_ABORTED, ERR_CLOSED
   */
  ready(opts?: CallOptions): Promise<void>;
  /** Returns the next id, waiting for a new block if necessary. Throws the same errors as `ready`. */
  take(opts?: CallOptions): Promise<number>;
}

const defaultSize = 1_000;
const sizeMax = 1_000_000;
/** The next block is fetched when this share of a block is left. */
const prefetchAt = 0.2;
/** Attempts to get the last ids before `max`. Each lost one means that another generator got some. */
const remainderAttempts = 16;

interface Span {
  next: number;
  readonly last: number;
}

interface Settings {
  readonly name: string;
  readonly key: string;
  readonly size: number;
  readonly max: number;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function idBlockSettings(name: string, key: string, opts?: IdBlockOptions): Settings {
  const { size = defaultSize, max = Number.MAX_SAFE_INTEGER } = optionsOf(opts, ['size', 'max']);
  checkInteger('size', size, 1, sizeMax);
  if (!Number.isSafeInteger(max) || max < 1) throw invalidWrite('max', 'must be a positive safe integer');
  return { name, key, size, max };
}

/** Reserves blocks of ids from one counter in the store. */
export class CounterIdBlock implements IdBlock {
  readonly name: string;
  readonly #kv: Kv;
  readonly #settings: Settings;
  readonly #clock: RecipeClock;
  readonly #scope = new TaskScope(() => {
    this.#spans.length = 0;
    this.#uncount?.();
  });
  #uncount: (() => void) | undefined;
  /** The reserved blocks in order: at most the current one and a prefetched one. */
  readonly #spans: Span[] = [];
  #fetching: Promise<void> | undefined;
  #exhausted = false;
  /** The last id of the latest block. */
  #highest = 0;

  constructor(kv: Kv, settings: Settings, clock: RecipeClock) {
    this.name = settings.name;
    this.#kv = kv;
    this.#settings = settings;
    this.#clock = clock;
  }

  get remaining(): number {
    return this.#spans.reduce((sum, span) => sum + span.last - span.next + 1, 0);
  }

  next(): number {
    this.#assertOpen();
    const id = this.#shift();
    if (!this.#exhausted && this.remaining <= this.#settings.size * prefetchAt)
      void this.#fetch().catch(() => undefined);
    if (id !== undefined) return id;
    if (this.#exhausted) throw this.#end();
    throw new CoterieError('ERR_OVERLOADED', {
      message: `no id of '${this.name}' is available yet: await ready(), or use a larger block size`,
    });
  }

  #shift(): number | undefined {
    const span = this.#spans[0];
    if (span === undefined) return undefined;
    const id = span.next++;
    if (span.next > span.last) this.#spans.shift();
    return id;
  }

  async ready(opts?: CallOptions): Promise<void> {
    if (isClosed(this.#kv)) await nextTurn(this.#kv);
    const waiting = waitLimits(callOptions(opts));
    this.#assertOpen();
    if (this.#spans.length === 0) await within(this.#fetch(), waiting, this.#clock);
  }

  async take(opts?: CallOptions): Promise<number> {
    if (isClosed(this.#kv)) await nextTurn(this.#kv);
    const waiting = waitLimits(callOptions(opts));
    const until = waiting.timeoutMs === undefined ? undefined : this.#clock.now() + waiting.timeoutMs;
    for (;;) {
      this.#assertOpen();
      if (this.#spans.length > 0) return this.next();
      // Each round waits for a block. Waiters resume in order, so none starves.
      const timeoutMs = until === undefined ? undefined : Math.max(0, until - this.#clock.now());
      await within(this.#fetch(), { ...waiting, timeoutMs }, this.#clock);
    }
  }

  /** Concurrent callers share one fetch. */
  #fetch(): Promise<void> {
    if (this.#exhausted) return Promise.reject(this.#end());
    this.#fetching ??= inRootContext(() => this.#fetchSpan().finally(() => (this.#fetching = undefined)));
    return this.#fetching;
  }

  async #fetchSpan(): Promise<void> {
    const { signal } = this.#scope.closeWith(this.#kv, 'resources');
    this.#uncount ??= countHandle(this.#kv, loggerOf(this.#kv), unclosedHandles('block', this.name));
    let span: Span;
    try {
      span = await this.#allocate(signal);
    } catch (error) {
      this.#assertOpen();
      throw error;
    }
    this.#assertOpen();
    this.#highest = span.last;
    this.#spans.push(span);
  }

  async #allocate(signal: AbortSignal): Promise<Span> {
    const { key, size, max } = this.#settings;
    let want = size;
    for (let attempt = 0; attempt < remainderAttempts; attempt++) {
      // After any failure, these ids stay unused. The next attempt continues from the stored counter.
      const { ok, value } = await this.#kv.add(key, want, { max, signal });
      if (ok && value > this.#highest) return { next: Math.max(value - want, this.#highest) + 1, last: value };
      if (ok) {
        // The counter was deleted and has restarted. Move it past the ids that this block has handed out.
        want = Math.min(this.#highest + size, max) - value;
        if (this.#highest < max) continue;
      }
      if (Math.max(value, this.#highest) >= max) {
        this.#exhausted = true;
        throw this.#end();
      }
      want = Math.min(size, max - value);
    }
    throw new CoterieError('ERR_CONFLICT', { message: `other callers took the last ids of '${this.name}'` });
  }

  #end(): CoterieError<'ERR_CONFLICT'> {
    const { max } = this.#settings;
    return new CoterieError('ERR_CONFLICT', { message: `the ids of '${this.name}' end at ${max}`, retryable: false });
  }

  #assertOpen(): void {
    if (!this.#scope.closed) return;
    throw new CoterieError('ERR_CLOSED', { message: `the ids of '${this.name}' are closed` });
  }

  close(): Promise<void> {
    return this.#scope.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
