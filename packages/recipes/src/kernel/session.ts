import type { AnyKv, AnyOp, Kv, Lease } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { EntryGuard } from './entry-guard.js';
import type { Guarded } from './entry-watch.js';
import { keyOf } from './names.js';
import { Backoff } from './backoff.js';
import type { RecipeClock } from './system-clock.js';
import { placeIn, unfenced } from './unfenced.js';
import { sleep } from './waiting.js';

/** Entries that are removed by one write. */
const removalsAtOnce = 64;
/** Namespaces in which a session keeps a watch for notices. In further ones only the guard's watches report them. */
const listenedMax = 4;
const deleted = 'its key was deleted from the store';
const ended = 'its session was not renewed in time, or ended';

/** Something that ends with its session: who waits, or who holds. */
export interface SessionDependent {
  /** It is gone from the store, or may be. */
  lost(why: string): void;
  /** The store is about to close: what was built on it has to stop. Resolves when it has. */
  stop(): Promise<void>;
}

/**
 * What a process holds in a store, tied to one lease: when the process goes silent, all of it goes, for everybody in
 * the same revision.
 *
 * A session that is lost never comes back; whoever needs one gets the next. One that nothing needs for as long as its
 * time to live is given back, so that an idle cluster has nothing to renew.
 */
export class Session {
  readonly lease: Lease;
  readonly clock: RecipeClock;
  readonly #kv: Kv;
  readonly #dependents = new Map<string, SessionDependent>();
  /** Operations that remove entries which may or may not be there. */
  readonly #removals: AnyOp[] = [];
  readonly #listened = new Set<string>();
  readonly #guard: EntryGuard;
  readonly #timer: unknown;
  readonly #onStoreClose: Disposable;
  #closing = false;
  #removing = false;
  #count = 0;
  /** Used since the timer fired last. */
  #used = true;

  constructor(kv: Kv, lease: Lease, clock: RecipeClock) {
    this.#kv = kv;
    this.lease = lease;
    this.clock = clock;
    this.#guard = new EntryGuard({
      clock,
      noticePrefix: noticeKey(lease.id, ''),
      noticed: (view, id, why) => this.#noticed(view, id, why),
      deleted: (id) => this.#evict(id, deleted),
      expired: () => this.expire(),
    });
    // Throws when the store has closed meanwhile, so it comes before what would have to be cleaned up.
    this.#onStoreClose = kv.onClose(() => this.#stop());
    this.#timer = clock.setInterval(() => this.#closeIfIdle(), lease.ttlMs);
    (this.#timer as { unref?: () => void } | undefined)?.unref?.();
    lease.signal.addEventListener('abort', () => this.#end(), { once: true });
    if (lease.signal.aborted) this.#end();
  }

  /** The store is about to close: nothing new begins here. */
  get closing(): boolean {
    return this.#closing;
  }

  /** Looks at the clock each time, so that it is right on the first line after a pause. */
  get held(): boolean {
    return this.lease.held;
  }

  /** Entries of this session that are there, may be, or are on their way. */
  get size(): number {
    return this.#dependents.size + this.#removals.length;
  }

  /** A name for an entry that no other one has, had or will have. */
  nextId(): string {
    this.#used = true;
    return `${this.lease.id}.${++this.#count}`;
  }

  /** The store says that it is gone. */
  expire(): void {
    // Even where that answer is lost, nobody relies on it from here on.
    this.lease.close().catch(() => undefined);
  }

  /** Whoever comes when it has ended is told so at once: it would wait for that word for ever. */
  enter(id: string, dependent: SessionDependent): void {
    if (this.lease.signal.aborted) dependent.lost(ended);
    else this.#dependents.set(id, dependent);
  }

  leave(id: string): void {
    this.#used = true;
    this.#dependents.delete(id);
    this.#guard.delete(id);
  }

  /** Reports the dependent of this id as lost when one of these keys is deleted, until it leaves. */
  guard(view: AnyKv, entry: Guarded): void {
    if (this.#dependents.has(entry.id)) this.#guard.add(view, entry);
  }

  unguard(id: string): void {
    this.#guard.delete(id);
  }

  #evict(id: string, why: string): void {
    this.#dependents.get(id)?.lost(why);
    this.leave(id);
  }

  #noticed(kv: Kv, id: string, why: string): void {
    this.#evict(id, why);
    this.remove(kv.op.delete(noticeKey(this.lease.id, id)));
  }

  /**
   * Sees to it that an entry is removed, however often that has to be tried. A store applies the writes of a process in
   * their order, so an entry whose own write is still under way is not made behind this.
   */
  remove(...operations: AnyOp[]): void {
    if (this.lease.signal.aborted) return;
    this.#removals.push(...operations);
    if (!this.#removing) void inRootContext(() => this.#removeAll());
  }

  async #removeAll(): Promise<void> {
    this.#removing = true;
    const backoff = new Backoff();
    const { signal } = this.lease;
    // Ends with the session at the latest: the lease takes with it what is left.
    while (this.#removals.length > 0 && !signal.aborted) {
      const some = this.#removals.slice(0, removalsAtOnce);
      try {
        await this.#kv.txn({ success: some });
        this.#removals.splice(0, some.length);
        backoff.reset();
      } catch {
        await sleep(backoff.next(), this.clock, signal);
      }
    }
    this.#used = true;
    this.#removing = false;
  }

  /** Hears of what is taken from this session by somebody else, in the place of a view. */
  listen(view: AnyKv): void {
    const { namespace } = placeIn(view);
    if (this.#listened.has(namespace) || this.#listened.size >= listenedMax) return;
    this.#listened.add(namespace);
    void inRootContext(() => this.#hear(unfenced(view).withEncoding({ key: 'utf8', value: 'utf8' })));
  }

  async #hear(kv: Kv): Promise<void> {
    const { signal } = this.lease;
    const prefix = noticeKey(this.lease.id, '');
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        for await (const { events } of kv.watch({ prefix }, { initial: true, only: 'put', signal })) {
          for (const event of events) {
            if (event.type !== 'put') continue;
            this.#noticed(kv, event.entry.key.slice(prefix.length), event.entry.value);
          }
        }
        // It ends by itself only with the store.
        return;
      } catch {
        await sleep(backoff.next(), this.clock, signal);
      }
    }
  }

  #closeIfIdle(): void {
    const idle = !this.#used && this.size === 0;
    this.#used = false;
    if (idle) this.lease.close().catch(() => undefined);
  }

  async #stop(): Promise<void> {
    this.#closing = true;
    await Promise.allSettled([...this.#dependents.values()].map((dependent) => dependent.stop()));
  }

  #end(): void {
    this.clock.clearInterval(this.#timer);
    this.#onStoreClose[Symbol.dispose]();
    const dependents = [...this.#dependents.values()];
    this.#dependents.clear();
    this.#guard.clear();
    this.#removals.length = 0;
    for (const dependent of dependents) dependent.lost(ended);
  }
}

/** Where a session is told that an entry of it was taken away. */
export function noticeKey(lease: number, id: string): string {
  return `${keyOf('notice', String(lease))}/${id}`;
}
