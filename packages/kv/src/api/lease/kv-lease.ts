import { CoterieError } from '@coterie/errors';
import type { LeaseHandle } from '../../command/operation.js';
import type { CallControl, KvEngine } from '../../engine/engine.js';
import { callControl } from '../options/call-control.js';
import type { CallOptions } from '../options/call-options.js';
import { keyCodec } from '../encoding/codecs.js';
import type { Lease } from './lease.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import type { KvClock } from '../runtime/system-time.js';
import type { Refusals } from '../runtime/refusals.js';

/**
 * The holder shortens its TTL by this percentage, because the leader's clock may run faster. It corresponds to
 * `leaseDriftPercent` of the leader lease.
 */
const marginPercent = 10;

/** A lease as the log granted or attached it. */
export interface LeaseTerm extends LeaseHandle {
  readonly ttlMs: number;
  /** The remaining log time when the command was applied. */
  readonly remainingMs: number;
}

/** What a handle does automatically. */
export interface LeasePolicy {
  readonly keepAlive: boolean;
  /** Whether `close` revokes the lease. */
  readonly closeRevokes: boolean;
}

/** One history of the store. */
export interface Epoch {
  /** Why it was replaced. */
  ended?: string;
}

/** What a handle needs from the keeper that renews it. */
export interface LeaseOwner {
  readonly engine: KvEngine;
  readonly refusals: Refusals;
  readonly epoch: Epoch;
  readonly closed: boolean;
  now(): Moment;
  /** Checks the handle's deadline from now on, and renews it if it is kept alive. */
  track(lease: KvLease): void;
  /** Reports that a handle is held until this time, whether it is tracked or not. */
  noteTerm(lease: KvLease, untilMs: number): void;
  renew(leases: readonly KvLease[], control: CallControl): Promise<void>;
  renewWithOthers(lease: KvLease): Promise<void>;
  /** Called once, when a handle is lost. */
  forget(lease: KvLease): void;
}

/** The holder's handle of a lease. */
export class KvLease implements Lease {
  readonly id: number;
  readonly generation: number;
  readonly ttlMs: number;
  /** Read by `leaseAgeMs`. */
  readonly ageMs: number;
  readonly keepAlive: boolean;
  /** When the next renewal is due. */
  renewAt: number;
  readonly #keeper: LeaseOwner;
  readonly #epoch: Epoch;
  readonly #codec: ViewCodec;
  readonly #closeRevokes: boolean;
  #abort: AbortController | undefined;
  /** Why it is lost. */
  #lost: string | undefined;
  /** When the last confirmed renewal was sent, and how long the lease is held from then. */
  #term: { readonly since: Moment; readonly heldMs: number };
  #revoked: Promise<void> | undefined;

  /** @param sent when the request that returned `term` was sent */
  constructor(keeper: LeaseOwner, codec: ViewCodec, term: LeaseTerm, policy: LeasePolicy, sent: Moment) {
    this.#keeper = keeper;
    this.#epoch = keeper.epoch;
    this.#codec = codec;
    this.id = term.id;
    this.generation = term.generation;
    this.ttlMs = term.ttlMs;
    this.ageMs = Math.max(0, term.ttlMs - term.remainingMs);
    this.keepAlive = policy.keepAlive;
    if (policy.keepAlive && !keeper.closed) this.#abort = new AbortController();
    this.#closeRevokes = policy.closeRevokes;
    this.#term = { since: sent, heldMs: heldMs(term.remainingMs) };
    this.renewAt = sent.ms + this.ttlMs / 3;
    keeper.noteTerm(this, sent.ms + this.#term.heldMs);
  }

  get signal(): AbortSignal {
    if (this.#abort !== undefined) return this.#abort.signal;
    this.#abort = new AbortController();
    if (this.held) this.#keeper.track(this);
    else this.lose(this.#lost!);
    return this.#abort.signal;
  }

  get held(): boolean {
    return this.heldAt(this.#keeper.now());
  }

  remainingMs(): number {
    const now = this.#keeper.now();
    return this.heldAt(now) ? this.#leftMs(now) : 0;
  }

  #leftMs(now: Moment): number {
    return this.#term.heldMs - elapsedMs(this.#term.since, now);
  }

  /** Like `held`, at the given time. An expired lease is lost permanently, even before a timer fires. */
  heldAt(now: Moment): boolean {
    if (this.#lost !== undefined) return false;
    const expired = this.#leftMs(now) <= 0 ? 'it was not renewed in time' : undefined;
    const why = this.#epoch.ended ?? (this.#keeper.closed ? 'the store is closed' : expired);
    if (why !== undefined) this.lose(why);
    return why === undefined;
  }

  /** Records a confirmed renewal. The log cannot have applied it before it was sent. */
  renewed(sent: Moment): void {
    // Two renewals in flight may be answered out of order.
    if (sent.ms >= this.#term.since.ms) this.#term = { since: sent, heldMs: heldMs(this.ttlMs) };
    if (this.#lost === undefined) this.#keeper.noteTerm(this, sent.ms + this.#term.heldMs);
  }

  /** Marks the lease as lost: it has ended, or may have. */
  lose(why: string): void {
    if (this.#lost === undefined) this.#keeper.forget(this);
    this.#lost ??= why;
    if (this.#abort?.signal.aborted === false) this.#abort.abort(notFound(this.id, this.#lost));
  }

  async renew(opts?: CallOptions): Promise<void> {
    const { refusals } = this.#keeper;
    const { turn } = refusals;
    try {
      const control = callControl(opts, 'lease.renew');
      if (!this.held) throw notFound(this.id, 'it has ended, or may have expired');
      // A handle that only observes its lease may lack the permission, which only a command of its own reports.
      const shares = this.#closeRevokes && control.signal === undefined && control.timeoutMs === undefined;
      await (shares ? this.#keeper.renewWithOthers(this) : this.#keeper.renew([this], control));
      if (!this.held) throw notFound(this.id, 'it has ended, or may have expired');
    } catch (error) {
      return refusals.fail(error, turn);
    }
  }

  keys(opts?: CallOptions): Promise<readonly string[]> {
    return this.#keeper.refusals.run(async () => {
      const lease = await this.#keeper.engine.lease({ id: this.id }, callControl(opts, 'lease.keys'));
      if (lease?.generation !== this.generation || this.#invalid) {
        this.lose('it expired, was revoked or never existed');
        throw notFound(this.id, 'it expired, was revoked or never existed');
      }
      const { namespace } = this.#codec;
      const text = this.#codec.withKeys(keyCodec('utf8'));
      return lease.keys.filter((key) => key.startsWith(namespace)).map((key) => text.decodeKey(key, 0) as string);
    });
  }

  revoke(opts?: CallOptions): Promise<void> {
    return this.#keeper.refusals.run(async () => {
      await this.#revoke(callControl(opts, 'lease.revoke'));
    });
  }

  async close(): Promise<void> {
    if (!this.#closeRevokes) {
      this.lose('its handle was closed');
      return;
    }
    try {
      await this.#revoke({});
    } catch (error) {
      if (!(error instanceof CoterieError) || !over.has(error.code)) throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** A failed revocation can be retried. */
  #revoke(control: CallControl): Promise<void> {
    if (this.#revoked !== undefined) return this.#revoked;
    // The holder must stop relying on the lease now, whatever the answer.
    this.lose('it was revoked');
    const revoked = this.#sendRevoke(control);
    this.#revoked = revoked;
    revoked.catch(() => (this.#revoked = undefined));
    return revoked;
  }

  async #sendRevoke(control: CallControl): Promise<void> {
    try {
      if (!this.#invalid) {
        await this.#keeper.engine.write({ kind: 'revokeLease', id: this.id, generation: this.generation }, control);
        return;
      }
    } catch (error) {
      if (!this.#invalid) throw error;
    }
    throw notFound(this.id, "it was granted before the cluster's history was replaced");
  }

  /** Its id and generation may identify another lease by now. */
  get #invalid(): boolean {
    return this.#epoch.ended !== undefined;
  }
}

/** Errors that `close` ignores, because nothing is left to revoke. */
const over: ReadonlySet<string> = new Set(['ERR_LEASE_NOT_FOUND', 'ERR_CLOSED']);

function heldMs(remainingMs: number): number {
  return remainingMs * (1 - marginPercent / 100);
}

function notFound(id: number, why: string): CoterieError<'ERR_LEASE_NOT_FOUND'> {
  return new CoterieError('ERR_LEASE_NOT_FOUND', { message: `lease ${id}: ${why}` });
}

/** A point in time on both clocks of a process. */
export interface Moment {
  /** Monotonic, in ms. */
  readonly ms: number;
  /** Wall-clock time, in ms. */
  readonly wallMs: number;
}

/** The current time. */
export function momentOf(clock: KvClock): Moment {
  const ms = clock.now();
  return { ms, wallMs: clock.wallNow?.() ?? ms };
}

/**
 * An upper bound of the elapsed time. Linux's monotonic clock stops while a machine is suspended (nodejs/node#47724),
 * so the wall clock counts if it has advanced further. A backward jump is ignored. A forward jump counts as suspension,
 * which may lose a lease but never allows a second holder.
 */
function elapsedMs(since: Moment, now: Moment): number {
  return Math.max(now.ms - since.ms, now.wallMs - since.wallMs);
}
