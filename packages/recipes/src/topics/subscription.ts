import { CoterieError, invalidWrite, type ErrorCode } from '@coterie/errors';
import { onceAborted } from '@coterie/kv';
import { Backoff, inRootContext } from '@coterie/system';
import { revisionIsGone, storeIsClosed } from '../kernel/errors.js';
import { warn } from '../kernel/report.js';
import { sleep } from '../kernel/waiting.js';
import { SubscriptionFailure } from './broadcast-source.js';
import type { MessageSource, TopicMessage, TopicSubscription } from './message.js';
import type { TopicPlace } from './topic-options.js';

type Next = IteratorResult<TopicMessage<unknown>, undefined>;

/** Errors that a retry cannot fix. */
const lasting: ReadonlySet<ErrorCode> = new Set([
  'ERR_DECODING',
  'ERR_INVALID_ARGUMENT',
  'ERR_LOCK_LOST',
  'ERR_PERMISSION',
  'ERR_TOO_LARGE',
]);

/** The iterator over a source. It retries the source through outages, and closes it. */
export class Subscription implements TopicSubscription<unknown> {
  readonly ready: Promise<void>;
  readonly #place: TopicPlace;
  readonly #source: MessageSource;
  readonly #stop = new AbortController();
  readonly #onClose: Disposable;
  readonly #unlisten: (() => void) | undefined;
  #pulling: Promise<TopicMessage<unknown> | undefined> | undefined;
  #closed: Promise<void> | undefined;

  constructor(place: TopicPlace, signal: AbortSignal | undefined, source: (signal: AbortSignal) => MessageSource) {
    this.#place = place;
    this.#source = source(this.#stop.signal);
    this.#onClose = place.kv.onClose(() => this.close());
    if (signal?.aborted === true) void this.close();
    else this.#unlisten = signal && onceAborted(signal, () => void this.close());
    this.ready = inRootContext(() => this.#retry(() => this.#source.start()));
    // `next` throws the same error.
    this.ready.catch(() => undefined);
  }

  async next(): Promise<Next> {
    if (this.#pulling !== undefined)
      throw invalidWrite('next', 'was called while an earlier call was pending: a subscription has one consumer');
    const pulling = this.ready.then(() => this.#retry(() => this.#source.next()));
    this.#pulling = pulling;
    try {
      const value = await pulling;
      if (value !== undefined && !this.#stop.signal.aborted) return { done: false, value };
    } finally {
      this.#pulling = undefined;
    }
    return this.return();
  }

  async return(): Promise<Next> {
    await this.close();
    return { done: true, value: undefined };
  }

  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#stop.abort();
    this.#unlisten?.();
    const pulled = this.#pulling?.catch(() => undefined);
    await this.#source.release(pulled && (await pulled));
    this.#onClose[Symbol.dispose]();
  }

  /** @returns undefined if the subscription has ended */
  async #retry<T>(attempt: () => Promise<T>): Promise<T | undefined> {
    const { clock, logger, name } = this.#place;
    const { signal } = this.#stop;
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        return await attempt();
      } catch (error) {
        // A store can close without running its handlers.
        if (storeIsClosed(error)) void this.close();
        if (signal.aborted) break;
        if (!isTransient(error)) {
          void this.close();
          throw error instanceof SubscriptionFailure ? error.cause : error;
        }
        if (!revisionIsGone(error)) warn(logger, { topic: name, error: String(error) }, 'the subscription will retry');
        await sleep(backoff.next(), clock, signal);
      }
    }
    return undefined;
  }
}

const isTransient = (error: unknown): boolean => error instanceof CoterieError && !lasting.has(error.code);
