import { describeThrown } from '@coterie/errors';
import type { Clock } from '@coterie/raft';
import type { DiscoverySource, Listing } from './source.js';
import type { Settle, TimedCalls } from './timed-calls.js';

/**
 * The timeout of one call to the source. Resolvers and stores have timeouts of their own, so this only ends a call that
 * hangs. One silent name server adds 5 s to the query for each search domain.
 */
const callTimeoutMs = 60_000;
/** A call without an answer is repeated at this interval, which is also the timeout of each repetition. */
const repeatMs = 5000;
/** Failed lookups are tolerated for this long before the last listing counts as out of date. */
const listingTtlMs = 5000;
/** The pause after an attempt to record the cluster's uid. */
const recordRetryMs = 500;

/**
 * Polls a {@link DiscoverySource} and keeps its last answer.
 *
 * A slow call cannot be told from one that hangs. So it keeps running while one repetition at a time runs beside it,
 * and the first answer counts.
 */
export class SourcePoller {
  /** The last successful answer. */
  listing: Listing | undefined;
  /** Why the last call failed, if it did. */
  failure: string | undefined;
  /** The uid that the source has recorded. */
  recordedUid: number | undefined;
  readonly #source: DiscoverySource;
  readonly #clock: Clock;
  readonly #calls: TimedCalls;
  readonly #changed: (listing: Listing | undefined) => void;
  /** Set while a call is pending. It starts a repetition if one is due. */
  #repeatIfDue: (() => void) | undefined;
  #listedAtMs = -Infinity;
  #polledAtMs = -Infinity;
  #recordedAtMs = -Infinity;

  /** @param changed called after each call to the source, with the listing if it returned one */
  constructor(source: DiscoverySource, clock: Clock, calls: TimedCalls, changed: (listing?: Listing) => void) {
    this.#source = source;
    this.#clock = clock;
    this.#calls = calls;
    this.#changed = changed;
  }

  /** Whether the last lookup succeeded, or one did lately. A slow source is no reason to distrust its last answer. */
  get isCurrent(): boolean {
    if (this.listing !== undefined && this.#listedAtMs === this.#polledAtMs) return true;
    return this.#clock.now() - this.#listedAtMs <= listingTtlMs;
  }

  /** Starts a lookup if the last one ended at least `intervalMs` ago. */
  poll(self: Parameters<DiscoverySource['list']>[0], intervalMs: number): void {
    this.#repeatIfDue?.();
    if (this.#repeatIfDue !== undefined || this.#clock.now() - this.#polledAtMs < intervalMs) return;
    const list = (signal: AbortSignal): Promise<Listing> => this.#source.list(self, signal);
    this.#call(list, (listing) => {
      this.#polledAtMs = this.#clock.now();
      if (listing !== undefined) {
        this.#listedAtMs = this.#polledAtMs;
        this.listing = listing;
        this.recordedUid = listing.uid;
      }
      this.#changed(listing);
    });
  }

  /**
   * Records `uid` in the source, unless it holds one. Call it until it returns true.
   *
   * @returns whether the source holds this uid, or is of a kind that stores none
   */
  record(uid: number): boolean {
    const record = this.#source.record?.bind(this.#source, uid);
    if (record === undefined) return true;
    if (this.recordedUid !== undefined) return this.recordedUid === uid;
    if (this.#repeatIfDue !== undefined || this.#clock.now() - this.#recordedAtMs < recordRetryMs) return false;
    this.#call(record, (recorded) => {
      this.#recordedAtMs = this.#clock.now();
      this.recordedUid = recorded;
      this.#changed(undefined);
    });
    return false;
  }

  #call<T>(call: (signal: AbortSignal) => Promise<T>, done: (value: T | undefined) => void): void {
    let startedAtMs = this.#clock.now();
    let cancelRepetition: (() => void) | undefined;
    const settle: Settle<T> = (result) => {
      cancelFirst();
      cancelRepetition?.();
      this.#repeatIfDue = undefined;
      this.failure = 'error' in result ? messageOf(result.error) : undefined;
      done('value' in result ? result.value : undefined);
    };
    const cancelFirst = this.#calls.run(callTimeoutMs, call, settle);
    this.#repeatIfDue = (): void => {
      if (this.#clock.now() - startedAtMs < repeatMs) return;
      startedAtMs = this.#clock.now();
      cancelRepetition?.();
      cancelRepetition = this.#calls.run(repeatMs, call, (result) => {
        if ('value' in result) settle(result);
      });
    };
  }
}

/** The message of anything that was thrown. */
export function messageOf(error: unknown): string {
  const { message } = (error ?? {}) as { readonly message?: unknown };
  return typeof message === 'string' ? message : describeThrown(error);
}
