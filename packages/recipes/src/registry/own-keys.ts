import { op, type AnyOp, type Entry, type Kv } from '@coterie/kv';
import { follow } from '../kernel/follow.js';
import type { Loop } from '../kernel/retry.js';
import type { InstanceKeys } from './keys.js';
import type { RegistryRecord } from './records.js';

/** The keys of one registration, and how to report changes that others make to them. */
export interface OwnKeys {
  readonly kv: Kv<string, RegistryRecord>;
  readonly keys: InstanceKeys;
  /** Whether a successor wrote this instance entry. */
  readonly isForeign: (entry: Entry<string, RegistryRecord>) => boolean;
  /** A key was written, by its owner or by an operator. */
  readonly written: (entry: Entry<string, RegistryRecord>) => void;
  /** The key did not exist at this revision. On a lagging replica, that may be before the owner's last write. */
  readonly missing: (key: string, revision: number) => void;
}

/**
 * Watches the keys of a registration until a successor takes over its id, and reports deletions until then.
 *
 * Events arrive in order, so a successor that registers and then closes is seen as a takeover, not as a deletion.
 *
 * @returns true after a takeover; false when the signal aborts or the store closes
 */
export async function watchUntilReplaced(own: OwnKeys, loop: Loop): Promise<boolean> {
  const { kv, keys, isForeign, written, missing } = own;
  const both = [keys.instance, keys.leaving];
  for await (const { isWhole, revision, events } of follow(kv, () => both, loop)) {
    if (events.some((event) => event.type === 'put' && event.entry.key === keys.instance && isForeign(event.entry)))
      return true;
    for (const event of events) {
      if (event.type === 'put') written(event.entry);
      else missing(event.entry.key, event.entry.modRevision);
    }
    // A key that was deleted while no watch was running has no event.
    if (isWhole) for (const key of both) if (!events.some(({ entry }) => entry.key === key)) missing(key, revision);
  }
  return false;
}

/** Which instance entry a write may overwrite. */
export interface Ownership {
  /** The lease of the last acknowledged write. `undefined` for the first write, which takes the id from anyone. */
  readonly last: number | undefined;
  /** The leases of all writes, including those that may have been applied without an answer. */
  readonly all: ReadonlySet<number>;
}

/**
 * Applies `puts` unless the instance key belongs to a successor.
 *
 * @returns the revision of the write; `undefined` if a successor has the key
 */
export async function putIfOwn(
  kv: Kv<string, RegistryRecord>,
  key: string,
  { last, all }: Ownership,
  puts: readonly AnyOp[],
  signal: AbortSignal,
): Promise<number | undefined> {
  const { cmp } = kv;
  const ifAbsent = op.txn({ compare: [cmp.version(key, '==', 0)], success: puts, failure: [kv.op.get(key)] });
  const compare = last === undefined ? [] : [cmp.lease(key, '==', last)];
  const done = await kv.txn({ compare, success: puts, failure: [ifAbsent] }, { signal });
  if (done.succeeded) return done.revision;
  const [absent] = done.results;
  if (absent.succeeded) return done.revision;
  const lease = absent.results[0]?.lease;
  return lease !== undefined && all.has(lease) ? putIfOwn(kv, key, { last: lease, all }, puts, signal) : undefined;
}
