import type { Entry, Kv, Range } from '@coterie/kv';
import { readRange } from './read-range.js';
import { pauseOf } from './pacing.js';

/** The entries of a range at one revision, by their keys. */
export type Entries<V> = ReadonlyMap<string, Entry<string, V>>;

/** The entries of a followed range, in the order of their creation. */
export class State<V> extends Map<string, Entry<string, V>> {
  revision = 0;
  /** The keys that this revision put or deleted; in the first state, all keys. */
  changed: readonly string[] = [];

  /** Sets the first state from the entries of a read. */
  begin(revision: number, entries: readonly Entry<string, V>[]): this {
    this.clear();
    for (const entry of [...entries].sort((a, b) => a.createRevision - b.createRevision)) this.set(entry.key, entry);
    this.revision = revision;
    this.changed = [...this.keys()];
    return this;
  }
}

/**
 * How fresh the first state is. `'replica'` is the local state, which may lack writes acknowledged elsewhere. `'now'`
 * includes every write acknowledged before the call, and waits for a leader.
 */
export type Since = 'now' | 'replica';

/**
 * Yields the state of a range at each revision. Ends when the signal aborts or the store closes.
 *
 * @param minRevision watched states older than this are skipped
 * @throws CoterieError the errors of any read or watch
 */
export async function* statesOf<V>(
  kv: Kv<string, V>,
  range: Range,
  since: Since,
  signal: AbortSignal,
  minRevision = 0,
): AsyncGenerator<State<V>, undefined> {
  await pauseOf(kv);
  const state = new State<V>();
  let from: { readonly initial: true } | { readonly fromRevision: number } = { initial: true };
  if (since === 'now') {
    const { revision, entries } = await readRange(kv, range, { signal });
    from = { fromRevision: revision + 1 };
    yield state.begin(revision, entries);
  }
  for await (const { kind, revision, events } of kv.watch(range, { ...from, signal })) {
    for (const { type, entry } of events) {
      if (type === 'put') state.set(entry.key, entry);
      else state.delete(entry.key);
    }
    state.revision = revision;
    state.changed = events.map(({ entry }) => entry.key);
    if (kind === 'synced') state.begin(revision, [...state.values()]);
    if (kind !== 'initial' && revision >= minRevision) yield state;
  }
  return undefined;
}
