import { CoterieError } from '@coterie/errors';
import type { LeaseHandle } from '../../command/operation.js';
import type { CallControl, KvEngine } from '../../engine/engine.js';
import { callControl } from '../options/call-control.js';
import type { CallOptions } from '../options/call-options.js';
import { keyCodec } from '../encoding/codecs.js';
import type { Lease } from './lease.js';
import { elapsedMs, type Moment } from './moment.js';
import type { ViewCodec } from '../encoding/view-codec.js';

/**
 * By how much a holder counts its time shorter, in percent: the leader's clock may run faster than its own. As
 * `leaseDriftPercent` of the leader's lease.
 */
const marginPercent = 10;

/** A lease in the log, as a handle begins with it. */
export interface LeaseTerm extends LeaseHandle {
  readonly ttlMs: number;
  /** Of log time, when the log said so. */
  readonly remainingMs: number;
}

/** What a handle does on its own. */
export interface LeasePolicy {
  readonly keepAlive: boolean;
  /** `close` ends the lease. */
  readonly closeRevokes: boolean;
}

/** What a handle needs from the keeper that renews it. */
export interface LeaseOwner {
  readonly engine: KvEngine;
  /** Changes when the store's history is replaced. */
  readonly epoch: number;
  now(): Moment;
  renew(leases: readonly KvLease[], control: CallControl): Promise<void>;
  forget(lease: KvLease): void;
}

/** A holder's side of a lease. */
export class KvLease implements Lease {
  readonly id: number;
  readonly generation: number;
  readonly ttlMs: number;
  readonly keepAlive: boolean;
  /** A renewal is on its way. */
  renewing = false;
  /** When the next renewal is to be sent. */
  renewAt: number;
  readonly #keeper: LeaseOwner;
  readonly #epoch: number;
  readonly #codec: ViewCodec;
  readonly #closeRevokes: boolean;
  readonly #abort = new AbortController();
  /** When the last renewal was sent that the log has, and for how long it holds from there. */
  #term: { readonly since: Moment; readonly heldMs: number };
  #revoked: Promise<void> | undefined;

  /** @param sent when the request was sent that the log has answered with `term` */
  constructor(keeper: LeaseOwner, codec: ViewCodec, term: LeaseTerm, policy: LeasePolicy, sent: Moment) {
    this.#keeper = keeper;
    this.#epoch = keeper.epoch;
    this.#codec = codec;
    this.id = term.id;
    this.generation = term.generation;
    this.ttlMs = term.ttlMs;
    this.keepAlive = policy.keepAlive;
    this.#closeRevokes = policy.closeRevokes;
    this.#term = { since: sent, heldMs: heldMs(term.remainingMs) };
    this.renewAt = sent.ms + this.ttlMs / 3;
  }

  get signal(): AbortSignal {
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

  /** As `held`, at this time. One whose time is over is lost for good, even before any timer has fired. */
  heldAt(now: Moment): boolean {
    if (!this.signal.aborted && this.#leftMs(now) <= 0) this.lose('it was not renewed in time');
    return !this.signal.aborted;
  }

  /** A renewal that was sent then is in the log. The log's time went on from there at the earliest. */
  renewed(sent: Moment): void {
    // Of two renewals under way the answer to the earlier one may come last.
    if (sent.ms >= this.#term.since.ms) this.#term = { since: sent, heldMs: heldMs(this.ttlMs) };
  }

  /** It is gone, or may be. */
  lose(why: string): void {
    this.#keeper.forget(this);
    if (!this.signal.aborted) this.#abort.abort(notFound(this.id, why));
  }

  async renew(opts?: CallOptions): Promise<void> {
    const control = callControl(opts);
    if (!this.held) throw notFound(this.id, 'it has ended, or may have expired');
    await this.#keeper.renew([this], control);
    if (!this.held) throw notFound(this.id, 'it has ended, or may have expired');
  }

  async keys(opts?: CallOptions): Promise<readonly string[]> {
    const lease = await this.#keeper.engine.lease({ id: this.id }, callControl(opts));
    if (lease?.generation !== this.generation || this.#invalid) {
      this.lose('it expired, was revoked or never existed');
      throw notFound(this.id, 'it expired, was revoked or never existed');
    }
    const { namespace } = this.#codec;
    const text = this.#codec.withKeys(keyCodec('utf8'));
    return lease.keys.filter((key) => key.startsWith(namespace)).map((key) => text.decodeKey(key, 0) as string);
  }

  async revoke(opts?: CallOptions): Promise<void> {
    await this.#revoke(callControl(opts));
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

  /** A try that failed may be made again. */
  #revoke(control: CallControl): Promise<void> {
    if (this.#revoked !== undefined) return this.#revoked;
    // From here on nobody may rely on it, whatever the answer.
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
    return this.#epoch !== this.#keeper.epoch;
  }
}

/** What a lease that is to be closed may be told: nothing is left to end. */
const over: ReadonlySet<string> = new Set(['ERR_LEASE_NOT_FOUND', 'ERR_CLOSED']);

function heldMs(remainingMs: number): number {
  return remainingMs * (1 - marginPercent / 100);
}

function notFound(id: number, why: string): CoterieError<'ERR_LEASE_NOT_FOUND'> {
  return new CoterieError('ERR_LEASE_NOT_FOUND', { message: `lease ${id}: ${why}` });
}
