import { CoterieError, hasCode, invariant } from '@coterie/errors';
import type { WriteResult } from '../../command/operation.js';
import type { CallControl, KvEngine } from '../../engine/engine.js';
import { replicatedLimits } from '../../limits.js';
import { KvLease, momentOf, type Epoch, type LeaseOwner, type LeasePolicy, type Moment } from './kv-lease.js';
import type { KvLifecycle } from '../runtime/lifecycle.js';
import type { Refusals } from '../runtime/refusals.js';
import type { BackgroundControl } from '../runtime/process-hold.js';
import type { KvClock } from '../runtime/system-time.js';
import type { ViewCodec } from '../encoding/view-codec.js';

/** The renewals of one store are batched, with at least this interval. */
const batchMs = 100;
/** Deadlines are checked every tenth of the shortest TTL, within these bounds. */
const tickMsMin = 10;
const tickMsMax = 100;
/** An unanswered renewal is followed by another no sooner than this. */
const retryMsMin = 300;
/**
 * With at most this many kept leases, an unanswered renewal is repeated after a tenth of the TTL instead of a third.
 * With many leases and slow answers, the repeats of the oldest would fill each command, and the others would expire.
 */
const earlyRetryLeasesMax = 100;
/** Concurrent revocations when a store closes. */
const revocationsAtOnce = 256;

interface MergedRenewals {
  readonly leases: KvLease[];
  readonly done: Promise<void>;
  readonly settle: (result: Promise<void> | undefined) => void;
}

/**
 * Renews the leases that this process holds. All views of a store share one keeper.
 *
 * One command carries all due renewals that fit, and the next carries the rest. A closing store revokes the leases that
 * it kept alive, after its handlers have run.
 */
export class LeaseKeeper implements LeaseOwner {
  readonly engine: KvEngine;
  readonly refusals: Refusals;
  readonly #clock: KvClock;
  readonly #lifecycle: KvLifecycle;
  /**
   * The handles that need a timer: those that are kept alive, and those whose `signal` was read. Any other computes its
   * state on demand, and is garbage once the application drops it.
   */
  readonly handles = new Set<KvLease>();
  /** How many of `handles` are kept alive. */
  #kept = 0;
  #timer: unknown;
  #timerMs = 0;
  #sentMs = -Infinity;
  #epoch: Epoch = {};
  /** How many handles without keep-alive are not known to be lost, and until when any of them may be held. */
  readonly #passive = { count: 0, untilMs: -Infinity };
  /** The explicit renewals that wait for the next microtask. */
  #merged: MergedRenewals | undefined;
  /** Set when a close has revoked the leases. It may still wait for messages, and would not revoke a new one. */
  #hasRevoked = false;

  constructor(engine: KvEngine, clock: KvClock, lifecycle: KvLifecycle, refusals: Refusals) {
    this.engine = engine;
    this.refusals = refusals;
    this.#clock = clock;
    this.#lifecycle = lifecycle;
  }

  now(): Moment {
    return momentOf(this.#clock);
  }

  /** Changes with each {@link invalidate}. A handle of an earlier epoch must not reach the store any more. */
  get epoch(): Epoch {
    return this.#epoch;
  }

  get closed(): boolean {
    return this.#lifecycle.closed;
  }

  /** Whether any lease may be held. */
  get holding(): boolean {
    return this.handles.size > 0 || this.#clock.now() < this.#passive.untilMs;
  }

  noteTerm(lease: KvLease, untilMs: number): void {
    if (!lease.keepAlive) this.#passive.untilMs = Math.max(this.#passive.untilMs, untilMs);
  }

  /** The store's history was replaced: all leases are lost, and their ids may now belong to other leases. */
  invalidate(why: string): void {
    this.#epoch.ended = why;
    this.#epoch = {};
    this.#passive.untilMs = -Infinity;
    for (const lease of [...this.handles]) lease.lose(why);
  }

  /** @throws CoterieError ERR_LEASE_EXISTS, ERR_OVERLOADED, and the errors of any write */
  async grant(codec: ViewCodec, id: number, ttlMs: number, keepAlive: boolean, control: CallControl): Promise<KvLease> {
    if (keepAlive) this.#assertRevocable();
    const sent = this.now();
    const result = await this.engine.write({ kind: 'grantLease', id, ttlMs }, control);
    invariant(result.kind === 'grantLease', 'the engine answers what it was asked', { got: result.kind });
    const term = { ...result, remainingMs: result.ttlMs };
    return this.#hold(new KvLease(this, codec, term, { keepAlive, closeRevokes: true }, sent));
  }

  /** @throws CoterieError ERR_LEASE_NOT_FOUND, and the errors of any write */
  async attach(codec: ViewCodec, id: number, keepAlive: boolean, control: CallControl): Promise<KvLease> {
    if (keepAlive) this.#assertRevocable();
    const sent = this.now();
    const result = await this.engine.write({ kind: 'attachLease', id, renew: keepAlive }, control);
    invariant(result.kind === 'attachLease', 'the engine answers what it was asked', { got: result.kind });
    const policy: LeasePolicy = { keepAlive, closeRevokes: keepAlive };
    return this.#hold(new KvLease(this, codec, result, policy, sent));
  }

  #assertRevocable(): void {
    if (this.#hasRevoked)
      throw new CoterieError('ERR_CLOSED', { message: 'the store is closed', outcome: 'not-applied' });
  }

  forget(lease: KvLease): void {
    if (!lease.keepAlive && --this.#passive.count === 0) this.#passive.untilMs = -Infinity;
    if (this.handles.delete(lease) && lease.keepAlive) this.#kept--;
    if (this.handles.size === 0) this.#setTimer(0);
  }

  storeClosed(): void {
    for (const lease of [...this.handles]) lease.lose('the store is closed');
  }

  #hold(lease: KvLease): KvLease {
    if (!lease.keepAlive) this.#passive.count++;
    else if (!this.closed) this.track(lease);
    return lease;
  }

  track(lease: KvLease): void {
    if (this.handles.size === 0) {
      this.#lifecycle.enter(this);
      this.#lifecycle.lastly(this.#revokeKept);
    }
    if (lease.keepAlive && !this.handles.has(lease)) this.#kept++;
    this.handles.add(lease);
    const tickMs = Math.max(tickMsMin, Math.min(tickMsMax, Math.floor(lease.ttlMs / 10)));
    if (this.#timerMs === 0 || tickMs < this.#timerMs) this.#setTimer(tickMs);
  }

  /** @param ms 0: no timer */
  #setTimer(ms: number): void {
    if (this.#timerMs !== 0) this.#clock.clearInterval(this.#timer);
    this.#timerMs = ms;
    this.#timer = ms === 0 ? undefined : this.#clock.setInterval(() => this.#tick(), ms);
    // Only the store keeps the process alive, not its leases.
    (this.#timer as { unref?: () => void } | undefined)?.unref?.();
  }

  #tick(): void {
    const now = this.now();
    const due: KvLease[] = [];
    const room = now.ms - this.#sentMs >= batchMs ? replicatedLimits.renewalsPerCommand : 0;
    for (const lease of this.handles) {
      if (!lease.heldAt(now)) continue;
      if (lease.keepAlive && lease.renewAt <= now.ms && due.length < room) due.push(lease);
    }
    if (due.length === 0) return;
    this.#sentMs = now.ms;
    const shortest = due.reduce((least, { ttlMs }) => Math.min(least, ttlMs), Infinity);
    // A slow renewal still counts, for as long as it can extend the lease.
    this.renew(due, { timeoutMs: Math.max(retryMsMin, shortest), background: true }).catch((error: unknown) => {
      // Other errors are retried. If no retry succeeds, the handles expire.
      if (hasCode(error, 'ERR_PERMISSION'))
        for (const lease of due) lease.lose('this process is not permitted to renew it');
    });
  }

  /** Calls that are made together share one command. */
  renewWithOthers(lease: KvLease): Promise<void> {
    if (this.#merged?.leases.length === replicatedLimits.renewalsPerCommand) this.sendMerged();
    if (this.#merged === undefined) {
      let settle!: MergedRenewals['settle'];
      const done = new Promise<void>((resolve) => (settle = resolve));
      this.#merged = { leases: [], done, settle };
      void Promise.resolve().then(() => this.sendMerged());
    }
    this.#merged.leases.push(lease);
    return this.#merged.done;
  }

  /** Must precede every write, which would otherwise overtake the renewals that wait. */
  sendMerged(): void {
    const merged = this.#merged;
    if (merged === undefined) return;
    this.#merged = undefined;
    // The id of a lease that was lost meanwhile may belong to another one.
    const held = merged.leases.filter((lease) => lease.held);
    merged.settle(held.length === 0 ? undefined : this.renew(held, {}));
  }

  async renew(leases: readonly KvLease[], control: BackgroundControl): Promise<void> {
    const sent = this.now();
    const retriesPerTtl = this.#kept <= earlyRetryLeasesMax ? 10 : 3;
    const retryAt = (lease: KvLease): number => sent.ms + Math.max(retryMsMin, lease.ttlMs / retriesPerTtl);
    for (const lease of leases) lease.renewAt = retryAt(lease);
    const handles = leases.map(({ id, generation }) => ({ id, generation }));
    let result: WriteResult;
    try {
      result = await this.engine.write({ kind: 'renewLeases', leases: handles }, control);
    } catch (error) {
      for (const lease of leases) lease.renewAt = sent.ms;
      throw error;
    }
    invariant(result.kind === 'renewLeases', 'the engine answers what it was asked', { got: result.kind });
    // A later renewal may be in flight, and has set the time of the next.
    for (const lease of leases) if (lease.renewAt <= retryAt(lease)) lease.renewAt = sent.ms + lease.ttlMs / 3;
    const lost = new Set(result.lost);
    leases.forEach((lease, position) => {
      if (lost.has(position)) lease.lose('it no longer exists for this process');
      else lease.renewed(sent);
    });
  }

  /** Revokes in batches: each revocation is a write, and other processes may be closing too. */
  readonly #revokeKept = async (signal: AbortSignal | undefined): Promise<void> => {
    const kept = [...this.handles].filter(({ keepAlive }) => keepAlive);
    // Pending updates may have used up the time. The first revocations are sent anyway, and the engine finishes them.
    for (let at = 0; at < kept.length && (at === 0 || signal?.aborted !== true); at += revocationsAtOnce) {
      const closing = kept.slice(at, at + revocationsAtOnce).map((lease) => lease.close());
      // A permission error for one lease does not stop the others.
      const failed = (await Promise.allSettled(closing)).find(
        (each) => each.status === 'rejected' && !hasCode(each.reason, 'ERR_PERMISSION'),
      );
      if (failed?.status === 'rejected') throw asError(failed.reason);
    }
    this.#hasRevoked = true;
  };
}

function asError(reason: unknown): Error {
  return reason instanceof CoterieError ? reason : new Error(String(reason));
}
