import type { Kv } from '@coterie/kv';
import { startIdleTimer } from '../kernel/background.js';
import { isForbidden, storeIsFull } from '../kernel/errors.js';
import { again, retry } from '../kernel/retry.js';
import type { CacheSettings } from './cache-options.js';
import { allKeys, logTtlMs, noKey } from './invalidation-log.js';

/** What a feed reports to its cache. */
export interface FeedListener {
  /** @param revision Infinity if invalidations may have been missed */
  invalidated(id: string, revision: number): void;
  /** The feed has become current, or has been refused. */
  settled(): void;
}

const heartbeatMsMax = 1_000;
const readTimeoutMs = 5_000;
/** How long the first `get` waits for the log key. */
const keepTimeoutMs = 1_000;

/**
 * Follows the invalidations of a cache, and measures how far behind it may be.
 *
 * A silent watch may be idle or partitioned. To tell which, a linearizable read of the log key runs periodically. Once
 * the watch has delivered what that read saw, the cache is known to be current as of the time the read was sent.
 */
export class InvalidationFeed {
  /** All invalidations up to this revision are applied. */
  revision = 0;
  /** All invalidations that were committed before this time are applied. */
  currentAtMs = -Infinity;
  /** Set while this client may not read the cache's keys. */
  refusal: Error | undefined;
  readonly #kv: Kv;
  readonly #key: string;
  readonly #settings: CacheSettings;
  readonly #listener: FeedListener;
  /** Ends the present watch. */
  #watching: AbortController | undefined;
  #awaited: { readonly revision: number; readonly sentMs: number } | undefined;
  #reading = false;
  /** When the log key was last seen to change, or this process last tried to write it. */
  #keptAtMs = -Infinity;
  /** Whether the quota refused that attempt. */
  #noSpace = false;

  constructor(kv: Kv, key: string, settings: CacheSettings, listener: FeedListener) {
    this.#kv = kv;
    this.#key = key;
    this.#settings = settings;
    this.#listener = listener;
  }

  /** Runs until the signal aborts or the store closes. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, name, maxStaleMs } = this.#settings;
    const timer = startIdleTimer(clock, () => void this.#heartbeat(), Math.min(heartbeatMsMax, maxStaleMs / 4));
    const stop = (): void => {
      clock.clearInterval(timer);
      this.#watching?.abort();
    };
    signal.addEventListener('abort', stop);
    const onError = (error: unknown): void => {
      this.refusal = isForbidden(error) ? error : undefined;
      if (this.refusal !== undefined) this.#listener.settled();
    };
    await retry(
      { clock, logger, signal, what: 'following invalidations', fields: { cache: name }, onError },
      (progress) =>
        this.#follow(signal, progress).finally(() => {
          this.#watching = this.#awaited = undefined;
          this.currentAtMs = -Infinity;
          this.#listener.invalidated(allKeys, Infinity);
        }),
    );
    stop();
  }

  /** Starts at the present revision. The watch itself resumes after a reconnect. */
  async #follow(signal: AbortSignal, progress: () => void): Promise<typeof again> {
    const sentMs = this.#settings.clock.now();
    const { revision, entries } = await this.#read(signal);
    if (entries.length === 0) await this.#keepKey(0, signal, keepTimeoutMs);
    if (signal.aborted) return again;
    this.#watching = new AbortController();
    // Loads that began without a watch may have missed invalidations.
    this.#listener.invalidated(allKeys, revision);
    this.revision = revision;
    this.refusal = undefined;
    this.currentAtMs = sentMs;
    this.#listener.settled();
    progress();
    const opts = { fromRevision: revision + 1, signal: this.#watching.signal };
    for await (const batch of this.#kv.watch(this.#key, opts)) {
      for (const event of batch.events) {
        if (event.type !== 'put') continue;
        this.#keptAtMs = this.#settings.clock.now();
        this.#listener.invalidated(event.entry.value, batch.revision);
      }
      this.revision = batch.revision;
      this.#confirm();
    }
    return again;
  }

  #read(signal: AbortSignal) {
    return this.#kv.range({ gte: this.#key, lte: this.#key }, { signal, timeoutMs: readTimeoutMs, keysOnly: true });
  }

  /** Restarts the log key's TTL, unless another process is first. Best effort: a client may have only read access. */
  async #keepKey(ifRevision: number, signal: AbortSignal, timeoutMs: number): Promise<void> {
    this.#keptAtMs = this.#settings.clock.now();
    const opts = { ifRevision, ttlMs: logTtlMs, signal, timeoutMs };
    this.#noSpace = await this.#kv
      .put(this.#key, noKey, opts)
      .catch((error: unknown) => (storeIsFull(error) ? this.#kv.put(this.#key, allKeys, opts) : undefined))
      .then(() => false, storeIsFull);
  }

  async #heartbeat(): Promise<void> {
    const { clock } = this.#settings;
    const watching = this.#watching;
    if (watching === undefined || this.#reading) return;
    this.#reading = true;
    const [sentMs, applied] = [clock.now(), this.revision];
    // A failed read needs no handling: the cache becomes stale.
    const read = await this.#read(watching.signal).catch(() => undefined);
    this.#reading = false;
    if (read === undefined || watching !== this.#watching) return;
    // After a long gap, the log key may have been written and have expired unseen. A lower revision means that the
    // cluster was bootstrapped again.
    if (clock.now() - this.currentAtMs > 0.8 * logTtlMs || read.revision < applied) {
      watching.abort();
      return;
    }
    const revision = read.entries[0]?.modRevision ?? 0;
    if (sentMs - this.#keptAtMs >= logTtlMs / 3) void this.#keepKey(revision, watching.signal, logTtlMs);
    // Without the key, every invalidation fails, so no value may stay cached.
    if (revision === 0 && this.#noSpace) this.#listener.invalidated(allKeys, Infinity);
    this.#awaited ??= { revision, sentMs };
    this.#confirm();
  }

  #confirm(): void {
    if (this.#awaited === undefined || this.#awaited.revision > this.revision) return;
    this.currentAtMs = this.#awaited.sentMs;
    this.#awaited = undefined;
    this.#listener.settled();
  }
}
