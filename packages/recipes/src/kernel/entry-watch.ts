import type { Kv, Range, WatchBatch } from '@coterie/kv';
import { Backoff, inRootContext } from '@coterie/system';
import { isForbidden } from './errors.js';
import type { RecipeClock } from './system-clock.js';
import { sleep } from './waiting.js';

/** The keys of one acquisition, which is lost when any of them is deleted. */
export interface Guarded {
  readonly id: string;
  readonly keys: readonly string[];
  /** A revision at which all keys existed. */
  readonly revision: number;
}

/** The session that owns the watched entries. */
export interface EntryOwner {
  readonly clock: RecipeClock;
  /** Where other processes write why they deleted an entry, followed by its id. */
  readonly noticePrefix: string;
  noticed(kv: Kv, id: string, why: string): void;
  deleted(id: string): void;
  /** The store has expired or revoked the session's lease. */
  expired(): void;
}

/** One watch that reports the deletion of a fixed set of entries in one namespace. */
export class EntryWatch {
  readonly #kv: Kv;
  readonly #owner: EntryOwner;
  readonly #byKey = new Map<string, Guarded>();
  readonly #closing = new AbortController();

  /**
   * @param start `'history'` replays the changes since the entries were last seen, which is cheap if that was recently;
   *   `'state'` reads each key
   */
  constructor(kv: Kv, entries: readonly Guarded[], owner: EntryOwner, start: 'history' | 'state') {
    this.#kv = kv;
    this.#owner = owner;
    for (const entry of entries) for (const key of entry.keys) this.#byKey.set(key, entry);
    const from = start === 'history' ? Math.min(...entries.map(({ revision }) => revision)) + 1 : undefined;
    void inRootContext(() => this.#follow(from));
  }

  /** The number of keys still watched. */
  get size(): number {
    return this.#byKey.size;
  }

  get entries(): Guarded[] {
    return [...new Set(this.#byKey.values())];
  }

  forget({ keys }: Guarded): void {
    for (const key of keys) this.#byKey.delete(key);
  }

  close(): void {
    this.#byKey.clear();
    this.#closing.abort();
  }

  async #follow(fromRevision: number | undefined): Promise<void> {
    const { signal } = this.#closing;
    const backoff = new Backoff();
    // A notice has the revision of its deletion, so one watch for both always knows the reason.
    let notices: Range[] = [{ prefix: this.#owner.noticePrefix }];
    while (!signal.aborted) {
      const start = fromRevision === undefined ? { initial: true } : { fromRevision };
      const present = new Set<string>();
      try {
        for await (const batch of this.#kv.watch(
          { anyOf: [...this.#byKey.keys(), ...notices] },
          { ...start, signal },
        )) {
          this.#take(batch, present);
          if (batch.kind === 'change') backoff.reset();
        }
        // A watch ends normally only with its signal or its store.
        return;
      } catch (error) {
        // A named client may have access to its locks but not to the notices.
        if (isForbidden(error) && notices.length > 0) {
          notices = [];
          continue;
        }
        // The history may be compacted.
        fromRevision = undefined;
        await sleep(backoff.next(), this.#owner.clock, signal);
      }
    }
  }

  /** @param present the keys of the initial state */
  #take({ kind, revision, events }: WatchBatch, present: Set<string>): void {
    const { noticePrefix } = this.#owner;
    for (const event of events) {
      if (event.type !== 'put') continue;
      const { key, value } = event.entry;
      if (key.startsWith(noticePrefix)) this.#owner.noticed(this.#kv, key.slice(noticePrefix.length), value);
      else if (kind === 'initial') present.add(key);
    }
    for (const event of events) {
      const entry = this.#byKey.get(event.entry.key);
      if (event.type !== 'delete' || entry === undefined) continue;
      if (event.reason === 'deleted') this.#owner.deleted(entry.id);
      else this.#owner.expired();
    }
    if (kind !== 'synced') return;
    // A state that is older than an entry says nothing about it.
    for (const [key, entry] of this.#byKey)
      if (!present.has(key) && entry.revision <= revision) this.#owner.deleted(entry.id);
  }
}
