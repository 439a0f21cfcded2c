import { CoterieError, invalid } from '@coterie/errors';
import type { AnyKv } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import { clockOf, isOutage, loggerOf, reportVisibly, TaskScope } from '@coterie/recipes/runtime';
import { lifetime, WindowCounters, type Penalty, type RateLimitStoreOptions, type Window } from './window-counters.js';

/** How long a hit that was answered from memory waits for others to share its commit, and later its expiry. */
const batchMs = 400;
/** A TTL ends late, by 50 ms and a commit. So for this long after a window's end, only the store knows the count. */
const lateExpiryMs = 250;
/** How often ended windows are released. */
const releaseMs = 5_000;
/** Further keys are counted exactly. Evicting a key would give its client new slack in the same window. */
const rememberedKeysMax = 100_000;

/** What a process knows of one key. */
interface Tally {
  readonly key: string;
  windowMs: number;
  /** The count that the last commit has returned. */
  committed: number;
  endsAtMs: number;
  /** Hits that were answered from memory, and wait for the next batch. */
  unsent: number;
  /** Hits whose commit has not ended. */
  inFlight: number;
  /** Answered hits of this window whose commit has failed. It may have been applied, so they are never sent again. */
  lost: number;
}

/** The counters behind a rate-limit store. */
export type Counters = Pick<SlackCounters, 'hit' | 'refund' | 'reset' | 'read' | 'clear'>;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function createCounters(kv: AnyKv, options: RateLimitStoreOptions): Counters {
  const isExact = options?.slack === undefined || options.slack === 0;
  return isExact ? new WindowCounters(kv, options) : new SlackCounters(kv, options);
}

/**
 * Counters that answer from memory while a key has fewer than `slack` unconfirmed hits, and commit those in batches.
 *
 * A process admits at most `slack` hits beyond a window's limit: such a hit stays unconfirmed until a commit returns a
 * count above the limit, and that count is remembered until the window ends.
 */
class SlackCounters extends WindowCounters {
  readonly #slack: number;
  readonly #clock = clockOf(this.kv);
  readonly #tallies = new Map<string, Tally>();
  /** The tallies of the next batch. */
  readonly #due = new Set<Tally>();
  /** The `Kv` retains it only while there are tallies. */
  readonly #scope = new TaskScope(() => this.#close());
  #batchTimer: unknown;
  #releaseTimer: unknown;
  /** Resolves when the commits of all hits that were answered and sent so far have ended. */
  #sent: Promise<unknown> = Promise.resolve();
  #warned = false;

  constructor(kv: AnyKv, options: RateLimitStoreOptions) {
    super(kv, options);
    this.#slack = options.slack!;
    if (!Number.isSafeInteger(this.#slack) || this.#slack < 0) throw invalid('slack', 'must be an integer, 0 or more');
  }

  /** @param limit a hit beyond it is committed first, so that a stale count refuses no client, and penalties apply */
  override async hit(key: string, windowMs: number, rule = '', penalty?: Penalty, limit = Infinity): Promise<Window> {
    const nowMs = this.#clock.now();
    const tally = this.#tallyOf(key, lifetime(windowMs), nowMs);
    const count = () => super.hit(key, windowMs, rule, penalty);
    if (tally === undefined) return count();
    const pending = tally.unsent + tally.inFlight;
    const hits = tally.committed + pending + 1;
    if (this.#hasEnded(tally, nowMs) || hits > limit || pending + tally.lost >= this.#slack) {
      this.#sendAlone(tally, count);
      return this.#commit(tally, count);
    }
    tally.unsent++;
    this.#due.add(tally);
    this.#batchTimer ??= this.#startTimer(() => this.#sendDue(), batchMs);
    return { hits, remainingMs: Math.ceil(tally.endsAtMs - nowMs) };
  }

  override async refund(key: string): Promise<void> {
    const tally = this.#tallies.get(key);
    if (tally !== undefined && tally.unsent > 0) {
      tally.unsent--;
      return;
    }
    if (tally !== undefined && tally.committed + tally.inFlight > 0) tally.committed--;
    await super.refund(key);
  }

  override reset(key: string): Promise<void> {
    this.#forget(key);
    return super.reset(key);
  }

  override read(key: string): Promise<Window> {
    const tally = this.#tallies.get(key);
    if (tally !== undefined && !this.#hasEnded(tally)) this.#sendAlone(tally);
    return super.read(key);
  }

  override async clear(prefix: string): Promise<void> {
    for (const key of this.#tallies.keys()) if (key.startsWith(prefix)) this.#forget(key);
    await this.#sent;
    await super.clear(prefix);
  }

  /** Undefined if the key must be counted exactly. */
  #tallyOf(key: string, windowMs: number, nowMs: number): Tally | undefined {
    let tally = this.#tallies.get(key);
    if (tally === undefined) {
      if (this.#scope.closed || this.#tallies.size >= rememberedKeysMax) return undefined;
      this.#scope.closeWith(this.kv, 'resources');
      this.#releaseTimer ??= this.#startTimer(() => this.#release(), releaseMs);
      tally = { key, windowMs, committed: 0, endsAtMs: nowMs + windowMs, unsent: 0, inFlight: 0, lost: 0 };
      this.#tallies.set(key, tally);
    } else if (nowMs >= tally.endsAtMs + lateExpiryMs) {
      Object.assign(tally, { windowMs, committed: 0, endsAtMs: nowMs + windowMs, unsent: 0, lost: 0 });
    }
    return tally;
  }

  /** Also drops the hits of an ended window, so that they are not charged to the next one. */
  #hasEnded(tally: Tally, nowMs = this.#clock.now()): boolean {
    if (nowMs < tally.endsAtMs) return false;
    tally.unsent = 0;
    tally.lost = 0;
    return true;
  }

  async #commit(tally: Tally, count: () => Promise<Window>): Promise<Window> {
    tally.inFlight++;
    try {
      const window = await count();
      this.#learn(tally, window.hits, window.remainingMs);
      return window;
    } finally {
      tally.inFlight--;
    }
  }

  #learn(tally: Tally, committed: number, remainingMs: number): void {
    tally.committed = committed;
    tally.endsAtMs = this.#clock.now() + remainingMs;
    this.#warned = false;
  }

  #lose(tally: Tally, hits: number, error: unknown): void {
    tally.lost += hits;
    if (!this.#warned) reportVisibly(loggerOf(this.kv), 'cannot commit the counts of a rate limit', error);
    this.#warned = true;
  }

  /** Queues the unsent hits behind the key's earlier calls. They share one write, also with a `count` that follows. */
  #sendAlone(tally: Tally, count = () => super.hit(tally.key, tally.windowMs)): void {
    for (; tally.unsent > 0; tally.unsent--)
      this.#track(this.#commit(tally, count).catch((error: unknown) => this.#lose(tally, 1, error)));
  }

  #sendDue(): void {
    this.#stopTimer(this.#batchTimer);
    this.#batchTimer = undefined;
    const idle: Tally[] = [];
    for (const tally of this.#due) {
      if (tally.unsent === 0 || this.#hasEnded(tally)) continue;
      if (this.isBusy(tally.key)) this.#sendAlone(tally);
      else idle.push(tally);
    }
    this.#due.clear();
    while (idle.length > 0) {
      const batch = idle.splice(0, replicatedLimits.txnOps).map((tally) => ({ tally, hits: tally.unsent }));
      const sent = this.#sendBatch(batch);
      this.#track(sent);
      for (const { tally, hits } of batch) {
        tally.unsent = 0;
        tally.inFlight += hits;
        this.queueBehind(tally.key, sent);
      }
    }
  }

  /** A transaction needs less CPU time than a write per key. Resolves with the error of an outage, if any. */
  async #sendBatch(batch: readonly { tally: Tally; hits: number }[]): Promise<unknown> {
    try {
      const success = batch.map(({ tally, hits }) => this.kv.op.add(tally.key, hits, { ttlMs: tally.windowMs }));
      const { results } = await this.kv.txn({ success }, this.call);
      for (const [at, { tally, hits }] of batch.entries()) {
        const added = results[at]!;
        tally.inFlight -= hits;
        // A counter without a TTL is damaged. Once the slack is used up, an exact hit repairs it.
        if (added.remainingMs !== undefined) this.#learn(tally, added.value, added.remainingMs);
        else tally.lost += hits;
      }
      return undefined;
    } catch (error) {
      // One damaged key, or a lowered limit, refuses the whole transaction.
      const isRefused = error instanceof CoterieError && error.outcome === 'not-applied' && !isOutage(error);
      if (isRefused && batch.length > 1) return Promise.all(batch.map((one) => this.#sendBatch([one])));
      for (const { tally, hits } of batch) {
        tally.inFlight -= hits;
        this.#lose(tally, hits, error);
      }
      return error;
    }
  }

  #track(commit: Promise<unknown>): void {
    this.#sent = this.#sent.then(() => commit);
  }

  #forget(key: string): void {
    this.#due.delete(this.#tallies.get(key)!);
    this.#tallies.delete(key);
  }

  #release(): void {
    const endedMs = this.#clock.now() - lateExpiryMs;
    for (const { key, endsAtMs, inFlight } of this.#tallies.values())
      if (endsAtMs <= endedMs && inFlight === 0) this.#forget(key);
    if (this.#tallies.size > 0) return;
    this.#stopTimer(this.#releaseTimer);
    this.#releaseTimer = undefined;
    this.#scope.detach();
  }

  #close(): Promise<unknown> {
    this.#sendDue();
    this.#tallies.clear();
    this.#stopTimer(this.#releaseTimer);
    return this.#sent;
  }

  #startTimer(run: () => void, ms: number): unknown {
    const timer = this.#clock.setInterval(run, ms);
    (timer as { unref?: () => void }).unref?.();
    return timer;
  }

  #stopTimer(timer: unknown): void {
    if (timer !== undefined) this.#clock.clearInterval(timer);
  }
}
