import { invalidWrite } from '@coterie/errors';
import { isPlainObject, type AnyOp, type CallOptions } from '@coterie/kv';
import { optionsOf } from '../kernel/arguments.js';
import { integerIn, ttlMsMin, yearMs } from '../kernel/numbers.js';
import type { Retention, TopicOptions, TopicPlace } from './topic-options.js';

// Retention belongs to the topic. A publisher stores the parts that it was given, each in a key of its own. A handle
// that lacks a part uses the stored one, and never stores that again, so an option that was removed expires.

export const defaultRetention: Required<Retention> = { count: 10_000, ms: 86_400_000 };
/** Subscribers and trimming sort the keys of all retained messages in memory. */
const retainedMax = 100_000;
const parts = ['count', 'ms'] as const;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function retentionOf(opts: TopicOptions | undefined): Retention {
  const { retention } = optionsOf(opts, ['retention']);
  if (retention !== undefined && !isPlainObject(retention))
    throw invalidWrite('retention', 'must be a plain object, such as { count: 1000 }');
  const { count, ms } = optionsOf(opts?.retention, parts);
  return {
    ...(count !== undefined && { count: integerIn(count, 'retention.count', 1, retainedMax) }),
    ...(ms !== undefined && { ms: integerIn(ms, 'retention.ms', ttlMsMin, yearMs) }),
  };
}

/** Adds the stored parts that `given` lacks. */
export async function completed(place: TopicPlace, given: Retention, opts: CallOptions): Promise<Retention> {
  if (given.count !== undefined && given.ms !== undefined) return given;
  const prefix = place.retentionPrefix;
  const { entries } = await place.kv.range({ prefix }, opts);
  return {
    ...Object.fromEntries(entries.map(({ key, value }) => [key.slice(prefix.length), Number(value)])),
    ...given,
  };
}

/**
 * Stores the parts that a handle was given, for as long as its messages last.
 *
 * @param laterMs for how much longer it may publish without storing them again
 */
export async function storeRetention(place: TopicPlace, laterMs: number): Promise<void> {
  const { kv, retention, retentionPrefix } = place;
  const putsFor = (ms: number): AnyOp[] =>
    parts
      .filter((part) => retention[part] !== undefined)
      .map((part) => kv.op.put(retentionPrefix + part, String(retention[part]), { ttlMs: ms + laterMs }));
  if (retention.ms !== undefined) {
    await kv.txn({ success: putsFor(retention.ms) });
    return;
  }
  // It writes before it reads, so that it shares the message's commit, and precedes the release of a fence's lock.
  const { results } = await kv.txn({ success: [kv.op.get(`${retentionPrefix}ms`), ...putsFor(defaultRetention.ms)] });
  const [stored] = results;
  if (stored !== undefined) await kv.txn({ success: putsFor(Number(stored.value)) });
}
