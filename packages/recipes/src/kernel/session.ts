import type { AnyKv, AnyOp, Kv, Lease } from '@coterie/kv';
import { Backoff, inRootContext } from '@coterie/system';
import { EntryGuard } from './entry-guard.js';
import type { Guarded } from './entry-watch.js';
import { keyOf } from './names.js';
import { unref, type RecipeClock } from './system-clock.js';
import { placeIn, unfenced } from './unfenced.js';
import { sleep } from './waiting.js';

/** The most entries that one write removes. */
const removalsAtOnce = 64;
/** Namespaces in which a session keeps a watch for notices. In further ones only the guard's watches report them. */
const listenedMax = 4;
const deleted = 'its key was deleted from the store';
const ended = 'its session was not renewed in time, or ended';

/** A waiter or holder, which ends with its session. */
export interface SessionDependent {
  /** Its entry is or may be gone from the store. */
  lost(why: string): void;
  /** Stops its work because the store is about to close. Resolves when it has stopped. */
  stop(): Promise<void>;
}

/** A wait that fails when its session is lost or its store closes. */
export class SessionWait implements SessionDependent {
  /** Rejects when the session ends the wait. */
  readonly end: Promise<never>;
  lostBecause: string | undefined;
  #reject!: (why: string | undefined) => void;

  /** @param errorOf receives the reason of a loss, or undefined if the store is closing */
  constructor(errorOf: (why: string | undefined) => Error) {
    this.end = new Promise((_resolve, reject) => (this.#reject = (why) => reject(errorOf(why))));
    this.end.catch(() => undefined);
  }

  lost(why: string): void {
    this.lostBecause = why;
    this.#reject(why);
  }

  stop(): Promise<void> {
    this.#reject(undefined);
    return Promise.resolve();
  }
}

/**
 * Everything that a process holds in a store, attached to one lease. If the process stops renewing, all of it is
 * deleted in one revision.
 *
 * A lost session is never resumed: callers get a new one. A session that is unused for one TTL is closed, so that an
 * idle cluster has nothing to renew.
 */
export class Session {
  readonly lease: Lease;
  readonly clock: RecipeClock;
  readonly #kv: Kv;
  readonly #dependents = new Map<string, SessionDependent>();
  /** Pending deletes of entries that may or may not exist. */
  readonly #removals: AnyOp[] = [];
  readonly #listened = new Set<string>();
  readonly #guard: EntryGuard;
  readonly #timer: unknown;
  readonly #onStoreClose: Disposable;
  #closing = false;
  #removing = false;
  #count = 0;
  /** Whether it was used since the timer last fired. */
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
    // First, because it throws if the store has closed, and nothing needs cleaning up yet.
    this.#onStoreClose = kv.onClose(() => this.#stop());
    this.#timer = unref(clock.setInterval(() => this.#closeIfIdle(), lease.ttlMs));
    lease.signal.addEventListener('abort', () => this.#end(), { once: true });
    if (lease.signal.aborted) this.#end();
  }

  /** Whether the store is about to close, so that nothing new may start. */
  get closing(): boolean {
    return this.#closing;
  }

  /** Reads the clock each time, so that it is correct immediately after a pause. */
  get held(): boolean {
    return this.lease.held;
  }

  /** The entries of this session that exist, may exist, or are being written. */
  get size(): number {
    return this.#dependents.size + this.#removals.length;
  }

  /** A unique id for an entry. */
  nextId(): string {
    this.#used = true;
    return `${this.lease.id}.${++this.#count}`;
  }

  /** Call this when the store reports that the lease is gone. */
  expire(): void {
    // The session is not trusted from here on, even if the revocation fails.
    this.lease.close().catch(() => undefined);
  }

  /** If the session has already ended, the dependent is told at once, because no later event would do so. */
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
   * Removes entries, with as many retries as needed. A store applies a process's writes in order, so an entry whose put
   * is still in flight cannot appear after its removal.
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
    // Ends with the session at the latest, whose lease deletes what is left.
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

  /** Watches a view's namespace for notices that another process has removed an entry of this session. */
  listen(view: AnyKv): void {
    const { namespace } = placeIn(view);
    if (this.#listened.has(namespace) || this.#listened.size >= listenedMax) return;
    this.#listened.add(namespace);
    void inRootContext(() => this.#watchNotices(unfenced(view).withEncoding({ key: 'utf8', value: 'utf8' })));
  }

  async #watchNotices(kv: Kv): Promise<void> {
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
        // A watch ends by itself only when its store closes.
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

/** The key that notifies a session that one of its entries was removed. */
export function noticeKey(lease: number, id: string): string {
  return `${keyOf('notice', String(lease))}/${id}`;
}
