import type { AnyKv, Kv } from '@coterie/kv';
import { EntryWatch, type EntryOwner, type Guarded } from './entry-watch.js';
import { unref } from './system-clock.js';
import { placeIn, unfenced } from './unfenced.js';

/** An entry gets a watch after one to two of these intervals. */
const sweepMs = 25;
/** A watch takes 128 ranges by default, and one is needed for the notices. */
const keysPerWatch = 120;
/** This many watches of one namespace that are less than half full are merged. */
const sparseWatchesMax = 16;

interface Unwatched {
  readonly view: AnyKv;
  readonly entry: Guarded;
  /** It was there at the previous sweep. */
  aged: boolean;
}

interface Watched {
  readonly namespace: string;
  readonly entry: Guarded;
  readonly watch: EntryWatch;
}

/**
 * Detects that entries of a session were deleted by another party.
 *
 * Most locks are released within milliseconds, so an entry is watched only once it has outlived a sweep. The watch
 * starts at the entry's revision and misses nothing. Only the session's own keys are watched: a watch on all recipe
 * keys would send every release in the cluster to every client.
 */
export class EntryGuard {
  readonly #owner: EntryOwner;
  readonly #unwatched = new Map<string, Unwatched>();
  readonly #watched = new Map<string, Watched>();
  /** By namespace. */
  readonly #watches = new Map<string, Set<EntryWatch>>();
  #timer: unknown;

  constructor(owner: EntryOwner) {
    this.#owner = owner;
  }

  /** Does nothing for an entry that is guarded already. */
  add(view: AnyKv, entry: Guarded): void {
    if (this.#unwatched.has(entry.id) || this.#watched.has(entry.id)) return;
    this.#unwatched.set(entry.id, { view, entry, aged: false });
    if (this.#timer !== undefined) return;
    this.#timer = unref(this.#owner.clock.setInterval(() => this.#sweep(), sweepMs));
  }

  delete(id: string): void {
    this.#unwatched.delete(id);
    const watched = this.#watched.get(id);
    if (watched === undefined) return;
    this.#watched.delete(id);
    watched.watch.forget(watched.entry);
    if (watched.watch.size === 0) this.#close(watched.namespace, watched.watch);
  }

  clear(): void {
    for (const id of [...this.#unwatched.keys(), ...this.#watched.keys()]) this.delete(id);
    this.#stopTimer();
  }

  #stopTimer(): void {
    if (this.#timer !== undefined) this.#owner.clock.clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #sweep(): void {
    const due = new Map<string, { readonly view: AnyKv; readonly entries: Guarded[] }>();
    for (const [id, unwatched] of this.#unwatched) {
      if (!unwatched.aged) {
        unwatched.aged = true;
        continue;
      }
      this.#unwatched.delete(id);
      const { view, entry } = unwatched;
      const { namespace } = placeIn(view);
      const group = due.get(namespace) ?? { view, entries: [] };
      due.set(namespace, group);
      group.entries.push(entry);
    }
    for (const [namespace, { view, entries }] of due) {
      const kv = unfenced(view).withEncoding({ key: 'utf8', value: 'utf8' });
      this.#merge(namespace, kv);
      this.#open(namespace, kv, entries, 'history');
    }
    if (this.#unwatched.size === 0) this.#stopTimer();
  }

  /** Without this, locks that are acquired one by one and kept would each use up one of the store's watches. */
  #merge(namespace: string, kv: Kv): void {
    const sparse = [...(this.#watches.get(namespace) ?? [])].filter(({ size }) => size < keysPerWatch / 2);
    if (sparse.length < sparseWatchesMax) return;
    const entries = sparse.flatMap((watch) => watch.entries);
    for (const watch of sparse) this.#close(namespace, watch);
    this.#open(namespace, kv, entries, 'state');
  }

  #open(namespace: string, kv: Kv, entries: readonly Guarded[], start: 'history' | 'state'): void {
    const watches = this.#watches.get(namespace) ?? new Set();
    this.#watches.set(namespace, watches);
    for (const some of perWatch(entries)) {
      const watch = new EntryWatch(kv, some, this.#owner, start);
      watches.add(watch);
      for (const entry of some) this.#watched.set(entry.id, { namespace, entry, watch });
    }
  }

  #close(namespace: string, watch: EntryWatch): void {
    watch.close();
    const watches = this.#watches.get(namespace)!;
    watches.delete(watch);
    if (watches.size === 0) this.#watches.delete(namespace);
  }
}

/** Divides entries into groups that fit into one watch each. */
function* perWatch(entries: readonly Guarded[]): Generator<Guarded[]> {
  let group: Guarded[] = [];
  let keys = 0;
  for (const entry of entries) {
    if (keys + entry.keys.length > keysPerWatch) {
      yield group;
      group = [];
      keys = 0;
    }
    group.push(entry);
    keys += entry.keys.length;
  }
  yield group;
}
