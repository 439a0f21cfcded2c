import { type AddOperation, featureLevels, type PutOperation, replicatedLimits } from '@coterie/kv/commands';
import type { KeyEvent, KeyRecord } from '@coterie/store';
import { type LeaseGrant, type LeaseView, Refused, tooLarge, type TxnState } from './execution.js';
import { entryBytes } from './record.js';

/** The net change that a command makes to one lease. */
interface Delta {
  keys: number;
  bytes: number;
}

/** The leases to which the puts of one command attach their keys. */
export class LeaseUse {
  readonly #state: TxnState;
  readonly #view: LeaseView;
  readonly #grants: LeaseGrant[] = [];
  #claiming: Set<number> | undefined;

  constructor(state: TxnState) {
    this.#state = state;
    this.#view = state.leases;
  }

  /** The leases that the command creates for keys with a TTL. */
  get grants(): readonly LeaseGrant[] {
    return this.#grants;
  }

  /**
   * The lease that a put gives its key, or 0 for none.
   * @throws Refused ERR_LEASE_NOT_FOUND
   */
  choose({ key, lease, ttlMs }: Pick<PutOperation, 'key' | 'lease' | 'ttlMs'>, before: KeyRecord | undefined): number {
    if (ttlMs !== undefined) {
      const id = this.#view.nextGeneration(key, this.#grants.at(-1)?.generation ?? 0);
      this.#grants.push({ id, generation: id, ttlMs, own: true });
      return id;
    }
    if (lease === undefined) return 0;
    if (lease === 'keep') return before?.lease ?? 0;
    if (this.#view.usage(lease) === undefined) throw new Refused({ kind: 'refused', code: 'ERR_LEASE_NOT_FOUND' });
    return lease;
  }

  /** The lease of a claim. @throws Refused ERR_LEASE_NOT_FOUND */
  claim(lease: number): number {
    (this.#claiming ??= new Set()).add(lease);
    return this.choose({ key: '', lease }, undefined);
  }

  /** The `remainingMs` of an add's result. Only an add with `ttlMs` has it, so that older levels' data is unchanged. */
  remaining({ ttlMs }: AddOperation, kept: KeyRecord | undefined): { readonly remainingMs: number } | undefined {
    if (ttlMs === undefined) return undefined;
    if (kept === undefined) return { remainingMs: ttlMs };
    const lease = this.#view.usage(kept.lease);
    return lease && { remainingMs: Math.max(0, Math.round(lease.deadlineMs - this.#state.logTimeMs)) };
  }

  /**
   * A lease ends in one revision, so it must never have more keys, or more bytes of them, than one revision may change.
   *
   * @throws Refused ERR_TOO_LARGE; ERR_OVERLOADED when there would be more leases than the cluster may have
   */
  check(events: readonly KeyEvent[]): void {
    if (!events.some(({ after }) => after !== undefined && after.lease !== 0)) return;
    const deltas = deltasOf(events);
    let freed = 0;
    for (const [id, { keys, bytes }] of deltas) {
      const lease = this.#view.usage(id);
      const keysAfter = (lease?.keys ?? 0) + keys;
      // The end of a lease moves its jobs, which takes two changes each.
      const share = this.#claiming?.has(id) === true ? 1 / 2 : 1;
      const [keysMax, bytesMax] = [replicatedLimits.leaseKeys * share, replicatedLimits.revisionBytes * share];
      if (keysAfter > keysMax) throw tooLarge(keysMax);
      if ((lease?.bytes ?? 0) + bytes > bytesMax) throw tooLarge(bytesMax);
      if (lease?.own === true && keysAfter === 0) freed++;
    }
    if (this.#grants.length > 0) this.#checkGrants(this.#grants.length - freed);
  }

  /** @param added the change in the number of keys with a TTL */
  #checkGrants(added: number): void {
    const { count, ownCount, keyBytes } = this.#view;
    if (count + added <= replicatedLimits.leases) return;
    if (!hasTtlKeyLimits(this.#state)) throw tooMany();
    if (added <= 0) return;
    if (ownCount + added > replicatedLimits.ttlKeys || keyBytes >= replicatedLimits.ttlKeyBytes) throw tooMany();
  }
}

/** Checks that one more lease may be granted. @throws Refused ERR_OVERLOADED */
export function checkGrant(state: TxnState): void {
  const { count, ownCount } = state.leases;
  if (count - (hasTtlKeyLimits(state) ? ownCount : 0) >= replicatedLimits.leases) throw tooMany();
}

/** Whether keys with a TTL have limits of their own, so that they cannot use up the leases that locks need. */
function hasTtlKeyLimits({ featureLevel = featureLevels.base }: TxnState): boolean {
  return featureLevel >= featureLevels.expiry;
}

function tooMany(): Refused {
  return new Refused({ kind: 'refused', code: 'ERR_OVERLOADED' });
}

function deltasOf(events: readonly KeyEvent[]): ReadonlyMap<number, Delta> {
  const deltas = new Map<number, Delta>();
  const add = (lease: number, keys: number, bytes: number): void => {
    const delta = deltas.get(lease);
    if (delta === undefined) deltas.set(lease, { keys, bytes });
    else {
      delta.keys += keys;
      delta.bytes += bytes;
    }
  };
  for (const { key, before, after } of events) {
    if (before !== undefined && before.lease !== 0) add(before.lease, -1, -entryBytes(key, before));
    if (after !== undefined && after.lease !== 0) add(after.lease, 1, entryBytes(key, after));
  }
  return deltas;
}
