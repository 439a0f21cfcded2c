import type { AnyKv, AnyOp, ClosePhase, Kv, Lease, Logger } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import type { Background } from './background.js';
import { EntryGuard } from './entry-guard.js';
import type { Guarded } from './entry-watch.js';
import { follow } from './follow.js';
import { keyOf } from './names.js';
import { retry, type Loop } from './retry.js';
import { forCalls, unref, type RecipeClock } from './system-clock.js';
import { afterGrace, graceMsOf, isClosing, TaskScope } from './task-scope.js';
import { placeIn, unfenced } from './unfenced.js';
import { sleep } from './waiting.js';

/** The most entries that one write removes. */
const removalsAtOnce = 64;
/** Namespaces in which a session keeps a watch for notices. In further ones only the guard's watches report them. */
const listenedMax = 4;
const checksPerGrace = 10;
const remainingShareMin = 1 / 4;
const deleted = 'its key was deleted from the store';
const ended = 'its session was not renewed in time, or ended';

/** A waiter or holder, which ends with its session. */
export interface SessionDependent {
  /** Its entry is or may be gone from the store. */
  lost(why: string): void;
  /** Stops its work because the store is about to close. Absent if it has a scope of its own. */
  stop?(): Promise<void>;
  /** Set if the scope of its recipe ends it in this phase. */
  readonly phase?: ClosePhase | undefined;
}

interface Entered {
  readonly dependent: SessionDependent;
  /** Among the store's hooks and tasks. */
  readonly position: number;
  /** How often a closing store has found it. */
  checks: number;
}

/** A wait that fails when its session is lost or its store closes. */
export class SessionWait implements SessionDependent {
  /** Rejects when the session ends the wait. */
  readonly end: Promise<never>;
  phase: SessionDependent['phase'];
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
  readonly logger: Logger | undefined;
  readonly #kv: Kv;
  readonly #dependents = new Map<string, Entered>();
  /** Pending deletes of entries that may or may not exist. */
  readonly #removals: AnyOp[] = [];
  readonly #listened = new Set<string>();
  readonly #guard: EntryGuard;
  readonly #timer: unknown;
  /** Interrupts the present waiters and holders. Hooks and work that is finishing can still take locks. */
  readonly #work = new TaskScope(() => afterGrace(this.#kv, this.#stop.bind(this, [...this.#dependents.keys()])));
  readonly #last = new TaskScope(() => this.#stop());
  /** The step of a closing store that has used up its grace. */
  #overdue: unknown;
  #removing = false;
  #count = 0;
  /** Whether it was used since the timer last fired. */
  #used = true;

  constructor(kv: Kv, lease: Lease, { clock, logger }: Background) {
    this.#kv = kv;
    this.lease = lease;
    this.clock = clock;
    this.logger = logger;
    this.#guard = new EntryGuard({
      clock,
      logger,
      noticePrefix: noticeKey(lease.id, ''),
      noticed: (view, id, why) => this.#noticed(view, id, why),
      deleted: (id) => this.#evict(id, deleted),
      expired: () => this.expire(),
    });
    // First, because it throws if the store has closed, and nothing needs cleaning up yet.
    this.#work.closeWith(kv, 'work');
    this.#last.closeWith(kv, 'sessions', () => this.#interruptSlowWork());
    if (isClosing(kv)) void this.#interruptSlowWork();
    this.#timer = unref(clock.setInterval(() => this.#closeIfIdle(), lease.ttlMs));
    lease.signal.addEventListener('abort', () => this.#end(), { once: true });
    if (lease.signal.aborted) this.#end();
  }

  /** Whether the store is about to close, so that nothing new may start. */
  get closing(): boolean {
    return this.#last.closed || (this.#overdue !== undefined && this.#overdue === placeIn(this.#kv).lifecycle?.ending);
  }

  /** Whether it must be renewed before it is used for a lock, which would otherwise be lost at once. */
  get isExpiring(): boolean {
    return isExpiring(this.lease);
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
    else this.#dependents.set(id, { dependent, position: placeIn(this.#kv).lifecycle?.position?.() ?? 0, checks: 0 });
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
    this.#dependents.get(id)?.dependent.lost(why);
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
    // Ends with the session at the latest, whose lease deletes what is left.
    while (this.#removals.length > 0) {
      const success = this.#removals.slice(0, removalsAtOnce);
      await retry(this.loop('removing the keys of a session'), () => this.#kv.txn({ success }));
      this.#removals.splice(0, success.length);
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
    const prefix = noticeKey(this.lease.id, '');
    // A named client may have access to its locks only, which is no error.
    for await (const { events } of follow(kv, () => [{ prefix }], {
      ...this.loop('watching notices'),
      logger: undefined,
    }))
      for (const { type, entry } of events)
        if (type === 'put') this.#noticed(kv, entry.key.slice(prefix.length), entry.value);
  }

  /** A loop that ends with this session. */
  loop(what: string): Loop {
    return { clock: this.clock, logger: this.logger, signal: this.lease.signal, what };
  }

  #closeIfIdle(): void {
    const idle = !this.#used && this.size === 0;
    this.#used = false;
    if (idle) this.lease.close().catch(() => undefined);
  }

  /** Work that holds a lock, or waits for one, must not use up a closing store's deadline. A hook may. */
  async #interruptSlowWork(): Promise<void> {
    for (let step: unknown, checks = 0; !this.lease.signal.aborted; checks++) {
      await sleep(graceMsOf(this.#kv) / checksPerGrace, forCalls(this.clock), this.lease.signal);
      const ending = placeIn(this.#kv).lifecycle?.ending;
      if (ending !== step) [step, checks] = [ending, 0];
      if (checks >= checksPerGrace) this.#overdue = step;
      // What is older than the next hook stays for that hook.
      const after = ending?.after ?? Infinity;
      for (const each of this.#dependents.values())
        if (++each.checks > checksPerGrace && each.position >= after && each.dependent.phase === undefined)
          void each.dependent.stop?.();
    }
  }

  async #stop(ids = [...this.#dependents.keys()]): Promise<void> {
    const due = ids.map((id) => this.#dependents.get(id)?.dependent).filter((each) => each?.phase !== 'services');
    await Promise.allSettled(due.map(async (each) => each?.stop?.()));
  }

  #end(): void {
    this.clock.clearInterval(this.#timer);
    this.#work.detach();
    this.#last.detach();
    const dependents = [...this.#dependents.values()];
    this.#dependents.clear();
    this.#guard.clear();
    this.#removals.length = 0;
    for (const { dependent } of dependents) dependent.lost(ended);
  }
}

/** Whether a lease may be lost before its next background renewal is confirmed. */
export function isExpiring(lease: Lease): boolean {
  return lease.remainingMs() < lease.ttlMs * remainingShareMin;
}

/** The key that notifies a session that one of its entries was removed. */
export function noticeKey(lease: number, id: string): string {
  return `${keyOf('notice', String(lease))}/${id}`;
}
