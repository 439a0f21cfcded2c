import { claimOp, placeOf, type Lease } from '@coterie/kv';
import { hasCode } from '@coterie/errors';
import { ClaimLoop, type ClaimLayout } from '../claims/claim-loop.js';
import { startIdleTimer } from '../kernel/background.js';
import { isForbidden, leaseIsGone, mayBeApplied, storeIsClosed } from '../kernel/errors.js';
import { warn } from '../kernel/report.js';
import { Retries } from '../kernel/retry.js';
import { Arrivals } from './arrivals.js';
import { Claim, type ClaimContext } from './claim.js';
import { loopOf, pausedKey } from './job-record.js';
import type { WorkerSettings } from './queue-options.js';
import { Throttle } from './throttle.js';

/** One claim takes at most so many jobs, and aims at this size. */
const batch = { jobs: 128, bytes: 2 << 20 } as const;
/** An unused lease is revoked after one to two times this, so that an idle worker renews nothing. */
const idleMs = 500;
/** After so many empty claims in a row, others are faster, and this process pauses between its claims. */
const missesMax = 3;
/** The most claims that a store has in flight. Its renewals would wait behind those of hundreds of busy queues. */
const lanesMax = 16;

const lanesByStore = new WeakMap<object, Promise<unknown>[]>();

/** Runs `claim` once the store's claim that began `lanesMax` earlier has ended. */
function inLane<T>(store: object, claim: () => Promise<T>): Promise<T> {
  const lanes = lanesByStore.get(store) ?? [];
  const running = lanes.length < lanesMax ? claim() : lanes.shift()!.then(claim);
  // Without the result, which would keep the jobs in memory.
  lanesByStore.set(store, [...lanes, running.then(ignore, ignore)]);
  return running;
}

type Claimed = readonly Claim[] | 'lost';

const ignore = (): void => undefined;

/** Claims jobs for one worker, under a lease that it has only while there is work. */
export class JobClaims implements ClaimLayout<Claim> {
  readonly loop: ClaimLoop<Claim>;
  batchMax: number = batch.jobs;
  /** Unsettled jobs, and the claim in flight. */
  uses = 0;
  readonly #context: ClaimContext;
  readonly #ttlMs: number;
  readonly #signal: AbortSignal;
  readonly #arrivals: Arrivals;
  readonly #retries: Retries;
  readonly #throttle: Throttle | undefined;
  #lease: Lease | undefined;
  #wasUsed = false;
  #misses = 0;
  #isThrottled = false;

  /** @param signal aborts when the worker stops taking jobs */
  constructor(context: ClaimContext, { ttlMs, limiter }: WorkerSettings, random: () => number, signal: AbortSignal) {
    this.#context = context;
    this.#ttlMs = ttlMs;
    this.#signal = signal;
    this.#retries = new Retries(loopOf(context.place, 'claiming jobs', signal));
    this.#throttle = limiter && new Throttle(context.place, limiter, signal);
    this.loop = new ClaimLoop(this, context.place.clock, random);
    this.#arrivals = new Arrivals(context.place, signal, () => this.loop.wake());
  }

  claim(wanted: () => number): Promise<Claimed> {
    return this.#throttle === undefined ? this.#claim(wanted) : this.#claimWithPermits(wanted, this.#throttle);
  }

  /**
   * A permit cannot be returned, and every idle worker sees the same jobs. So a worker claims first, and takes permits
   * only for the jobs that it has won. If one is denied, that job is released. From then on permits come first, until
   * the queue is empty or paused, so that a backlog stays waiting.
   */
  async #claimWithPermits(wanted: () => number, throttle: Throttle): Promise<Claimed> {
    let claimed: Claim[] = [];
    let granted: Claim[] = [];
    if (this.#arrivals.state !== 'unknown') this.#isThrottled = false;
    try {
      if (this.#isThrottled) {
        await throttle.ready();
        const jobs = this.#signal.aborted ? 0 : await this.#arrivals.look(this.#signal, wanted());
        this.#isThrottled = jobs > 0;
        if (jobs === 0) return [];
        const permits = await throttle.take(jobs);
        if (permits > 0) return await this.#claim(() => Math.min(permits, wanted()));
      } else {
        const won = await this.#claim(() => Math.min(throttle.expected, wanted()));
        if (won === 'lost' || won.length === 0) return won;
        claimed = [...won];
        granted = claimed.splice(0, await throttle.take(claimed.length));
        if (claimed.length === 0) return granted;
      }
    } catch (error) {
      for (const claim of claimed) void claim.release();
      if (isForbidden(error) || storeIsClosed(error) || hasCode(error, 'ERR_TOO_LARGE')) throw error;
      await this.#retries.failed(error);
    }
    this.#isThrottled = true;
    this.#arrivals.stop();
    await Promise.all(claimed.map((claim) => claim.release()));
    this.loop.wake();
    return granted;
  }

  async #claim(wanted: () => number): Promise<Claimed> {
    const [{ place }, { state }] = [this.#context, this.#arrivals];
    if (state === 'none') return [];
    let limit = 0;
    this.uses++;
    try {
      if (this.#lease?.held !== true) {
        if (state === 'unknown' && (await this.#arrivals.look(this.#signal)) === 0) return [];
        await this.#grant();
      }
      return await inLane(placeOf(place.kv).store, async () => {
        limit = wanted();
        return limit === 0 || this.#lease?.held !== true ? 'lost' : this.#take(this.#lease, limit);
      });
    } catch (error) {
      // Jobs that were claimed without an answer return when the lease ends.
      if (limit > 0 && (mayBeApplied(error) || leaseIsGone(error))) void this.revoke();
      const isTooLarge = hasCode(error, 'ERR_TOO_LARGE');
      if (isForbidden(error) || storeIsClosed(error) || (isTooLarge && limit > 1)) throw error;
      // The lease is full. The slot of the next job that ends claims again.
      if (isTooLarge && this.uses > 1) return [];
      await this.#retries.failed(error);
      this.loop.wake();
      return [];
    } finally {
      this.uses--;
    }
  }

  unclaim(claim: Claim): Promise<void> {
    return claim.release();
  }

  /** Never rejects: a lease that is not revoked expires. */
  async revoke(): Promise<void> {
    const { logger, name } = this.#context.place;
    await this.#lease?.close().catch((error: unknown) => {
      if (isForbidden(error))
        warn(logger, { queue: name, error: String(error) }, "the worker's lease is left to expire");
    });
  }

  async #take(lease: Lease, limit: number): Promise<Claimed> {
    const { place } = this.#context;
    const waiting = place.kv.op.delete({ prefix: `${place.prefix}waiting/` }, { prev: true });
    const compare = [place.kv.cmp.version(pausedKey(place), '==', 0)];
    this.#wasUsed = true;
    // Without a signal or a timeout: a claim that is committed must be known, to be run or undone.
    const { succeeded, revision, results } = await place.kv.txn(
      { compare, success: [claimOp(waiting, { limit, lease: lease.id })] },
      { timeoutMs: Infinity },
    );
    this.#retries.progress();
    // The revocation of the lease returns these jobs.
    if (this.#context.hasClosed) return [];
    const entries = succeeded ? results[0].prev! : [];
    if (entries.length < limit && !this.#signal.aborted) {
      if (succeeded) this.#arrivals.foundEmpty(revision);
      else this.#arrivals.foundPaused(revision);
    }
    if (entries.length === 0) return ++this.#misses >= missesMax ? 'lost' : [];
    this.#misses = 0;
    const bytes = entries.reduce((sum, { value }) => sum + value.length + 1, 0);
    this.batchMax = Math.min(batch.jobs, Math.ceil((batch.bytes * entries.length) / bytes));
    this.uses += entries.length;
    return entries.map((entry) => {
      const claim = new Claim(this.#context, lease, entry, revision);
      void claim.ended.then(this.#claimEnded);
      return claim;
    });
  }

  readonly #claimEnded = (): void => {
    this.uses--;
    this.loop.wake();
  };

  async #grant(): Promise<void> {
    const { kv, clock } = this.#context.place;
    const lease = await kv.lease({ ttlMs: this.#ttlMs, signal: this.#signal });
    this.#lease = lease;
    if (!lease.held) return;
    const revokeIfIdle = (): void => {
      if (this.uses === 0 && !this.#wasUsed) void this.revoke();
      this.#wasUsed = this.uses > 0;
    };
    const timer = startIdleTimer(clock, revokeIfIdle, idleMs);
    lease.signal.addEventListener('abort', () => clock.clearInterval(timer), { once: true });
  }
}
