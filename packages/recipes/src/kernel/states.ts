import type { Entry, Kv, Range, WatchEvent } from '@coterie/kv';
import { follow, type Change, type Following } from './follow.js';
import { pauseOf } from './pacing.js';

/** The entries of a range at one revision, by their keys. */
export type Entries<V> = ReadonlyMap<string, Entry<string, V>>;

/** The entries of a followed range, in the order of their creation. */
export class State<V> extends Map<string, Entry<string, V>> {
  revision = 0;
  /** The keys that this revision put or deleted; in the first state, all keys. */
  changed: readonly string[] = [];
  /** Whether this is the first state, or the first after a gap. */
  isWhole = true;

  apply({ isWhole, revision, events }: Change<V>): this {
    const created = ({ entry }: WatchEvent<string, V>): number => (entry as Entry<string, V>).createRevision;
    const ordered = isWhole ? events.toSorted((a, b) => created(a) - created(b)) : events;
    if (isWhole) this.clear();
    for (const { type, entry } of ordered) {
      if (type === 'put') this.set(entry.key, entry);
      else this.delete(entry.key);
    }
    Object.assign(this, { isWhole, revision, changed: ordered.map(({ entry }) => entry.key) });
    return this;
  }
}

/** Like {@link follow}, but yields the state of the ranges at each revision. */
export async function* statesOf<V>(
  kv: Kv<string, V>,
  ranges: readonly Range[],
  following: Following,
): AsyncGenerator<State<V>, undefined> {
  await pauseOf(kv);
  const state = new State<V>();
  for await (const change of follow(kv, () => ranges, following)) yield state.apply(change);
  return undefined;
}
