import type { Entry, Kv, Range } from '@coterie/kv';
import { readRange } from './read-range.js';

/** The entries of a range at one revision, by their keys. */
export type Entries<V> = ReadonlyMap<string, Entry<string, V>>;

/**
 * Which state comes first. `'replica'`: what this process has, which may be older than an answer that somebody else has
 * got. `'now'`: one that has all that was acknowledged anywhere before it was asked for; it waits for a leader.
 */
export type Since = 'now' | 'replica';

/**
 * A range revision by revision, one after the other. Ends when the signal fires or the store closes.
 *
 * @param minRevision watched states older than this are skipped
 * @throws CoterieError as a read and a watch
 */
export async function* statesOf<V>(
  kv: Kv<string, V>,
  range: Range,
  since: Since,
  signal: AbortSignal,
  minRevision = 0,
): AsyncGenerator<Entries<V>, undefined> {
  const state = new Map<string, Entry<string, V>>();
  let from: { readonly initial: true } | { readonly fromRevision: number } = { initial: true };
  if (since === 'now') {
    const { revision, entries } = await readRange(kv, range, { signal });
    for (const entry of entries) state.set(entry.key, entry);
    from = { fromRevision: revision + 1 };
    yield state;
  }
  for await (const { kind, revision, events } of kv.watch(range, { ...from, signal })) {
    for (const { type, entry } of events) {
      if (type === 'put') state.set(entry.key, entry);
      else state.delete(entry.key);
    }
    if (kind !== 'initial' && revision >= minRevision) yield state;
  }
  return undefined;
}
