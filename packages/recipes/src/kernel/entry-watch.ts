import type { Kv, Range } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import type { Background } from './background.js';
import { isForbidden } from './errors.js';
import { follow, type Change, type Following } from './follow.js';

/** The keys of one acquisition, which is lost when any of them is deleted. */
export interface Guarded {
  readonly id: string;
  readonly keys: readonly string[];
  /** A revision at which all keys existed. */
  readonly revision: number;
}

/** The session that owns the watched entries. */
export interface EntryOwner extends Background {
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
    const from = start === 'history' ? Math.min(...entries.map(({ revision }) => revision)) : undefined;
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

  async #follow(revision: number | undefined): Promise<void> {
    const { clock, logger, noticePrefix: prefix } = this.#owner;
    const loop = { clock, logger, signal: this.#closing.signal, what: 'watching held locks', revision };
    const watch = async (notices: readonly Range[], following: Following): Promise<void> => {
      for await (const change of follow(this.#kv, () => [...this.#byKey.keys(), ...notices], following))
        this.#take(change);
    };
    // A notice has the revision of its deletion, so one watch for both always knows the reason. But a named client may
    // have access to its locks only.
    await watch([{ prefix }], { ...loop, isFatal: isForbidden }).catch(() => watch([], loop));
  }

  #take({ isWhole, revision, events }: Change<string>): void {
    const present = new Set<string>();
    const { noticePrefix } = this.#owner;
    for (const event of events) {
      if (event.type !== 'put') continue;
      const { key, value } = event.entry;
      if (key.startsWith(noticePrefix)) this.#owner.noticed(this.#kv, key.slice(noticePrefix.length), value);
      else present.add(key);
    }
    for (const event of events) {
      const entry = this.#byKey.get(event.entry.key);
      if (event.type !== 'delete' || entry === undefined) continue;
      if (event.reason === 'deleted') this.#owner.deleted(entry.id);
      else this.#owner.expired();
    }
    if (!isWhole) return;
    // A state that is older than an entry says nothing about it.
    for (const [key, entry] of this.#byKey)
      if (!present.has(key) && entry.revision <= revision) this.#owner.deleted(entry.id);
  }
}
