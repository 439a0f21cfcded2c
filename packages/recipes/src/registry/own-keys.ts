import { op, type AnyOp, type Entry, type Kv } from '@coterie/kv';
import { Backoff } from '@coterie/system';
import { storeIsClosed } from '../kernel/errors.js';
import type { RecipeClock } from '../kernel/system-clock.js';
import { sleep } from '../kernel/waiting.js';
import type { InstanceKeys } from './keys.js';
import type { RegistryRecord } from './records.js';

/** The keys of one registration, and how to report changes that others make to them. */
export interface OwnKeys {
  readonly kv: Kv<string, RegistryRecord>;
  readonly keys: InstanceKeys;
  readonly clock: RecipeClock;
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
export async function watchUntilReplaced(own: OwnKeys, signal: AbortSignal): Promise<boolean> {
  const { kv, keys, clock, isForeign, written, missing } = own;
  const both = [keys.instance, keys.leaving];
  const backoff = new Backoff();
  while (!signal.aborted) {
    try {
      const unseen = new Set(both);
      for await (const { kind, revision, events } of kv.watch({ anyOf: both }, { initial: true, signal })) {
        backoff.reset();
        if (events.some((event) => event.type === 'put' && event.entry.key === keys.instance && isForeign(event.entry)))
          return true;
        for (const event of events) {
          if (event.type === 'put') {
            unseen.delete(event.entry.key);
            written(event.entry);
          } else missing(event.entry.key, event.entry.modRevision);
        }
        // A key that was deleted while no watch was running has no event.
        if (kind === 'synced') for (const key of unseen) missing(key, revision);
      }
      return false;
    } catch (error) {
      if (storeIsClosed(error)) return false;
      await sleep(backoff.next(), clock, signal);
    }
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
): Promise<number | undefined> {
  const { cmp } = kv;
  const ifAbsent = op.txn({ compare: [cmp.version(key, '==', 0)], success: puts, failure: [kv.op.get(key)] });
  const compare = last === undefined ? [] : [cmp.lease(key, '==', last)];
  const done = await kv.txn({ compare, success: puts, failure: [ifAbsent] });
  if (done.succeeded) return done.revision;
  const [absent] = done.results;
  if (absent.succeeded) return done.revision;
  const lease = absent.results[0]?.lease;
  return lease !== undefined && all.has(lease) ? putIfOwn(kv, key, { last: lease, all }, puts) : undefined;
}
