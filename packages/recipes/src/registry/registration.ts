import { AsyncResource } from 'node:async_hooks';
import { CoterieError, hasCode, invalidWrite } from '@coterie/errors';
import {
  onceAborted,
  op as nested,
  type CallOptions,
  type Closable,
  type Entry,
  type Kv,
  type Logger,
} from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { callOptions, checkDuration, checkFlag } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { finalConflict, leaseIsGone, storeIsFull, withOutcome } from '../kernel/errors.js';
import { isClosed, nextTurn } from '../kernel/pacing.js';
import { failureOf, onFailure, rejectLater } from '../kernel/peer-failure.js';
import { report } from '../kernel/report.js';
import { repeat, type Loop } from '../kernel/retry.js';
import type { Session, SessionDependent } from '../kernel/session.js';
import type { Sessions } from '../kernel/sessions.js';
import { forCalls } from '../kernel/system-clock.js';
import { briefly, isClosing, TaskScope } from '../kernel/task-scope.js';
import { until } from '../kernel/until.js';
import { sleep } from '../kernel/waiting.js';
import type { ReadyDescription } from './description.js';
import { Checks } from './health/checks.js';
import type { InstanceRecord, InstanceStatus } from './instance.js';
import { instanceKeys, readersArea, type InstanceKeys } from './keys.js';
import { putIfOwn, watchUntilReplaced } from './own-keys.js';
import type { Reader, RegistryRecord } from './records.js';

/** Options of {@link Registration.drain}. */
export interface DrainOptions extends CallOptions {
  /** Whether to wait until every caller that has a session has seen the drain. Default: true. */
  awaitPeers?: boolean | undefined;
  /** Additional time for active requests to finish before the instance is removed, in ms. Default: 0. */
  graceMs?: number | undefined;
}

/**
 * A registered instance. It is registered again after a lost session or a deleted key. `close()` removes it at once;
 * `drain()` removes it gracefully.
 */
export interface Registration extends Closable {
  /** The given or generated id. */
  readonly id: string;
  /** `replaced` means that another registration has taken over the id. That is final, and is also logged. */
  readonly status: InstanceStatus | 'replaced';
  /**
   * Whether an operator has removed the instance in the console. That is final, and is also logged. `status` is then
   * `maintenance` or `draining`, and `setStatus()` and `drain()` resolve without writing.
   */
  readonly deregistered: boolean;
  /**
   * `'maintenance'` takes the instance out of rotation. `'passing'` lets its checks decide again, and is the heartbeat
   * for `ttl` checks. Resolves when the status is stored.
   *
   * @throws CoterieError ERR_CONFLICT if the instance is draining or was replaced; ERR_CLOSED; the errors of any write
   */
  setStatus(status: 'passing' | 'maintenance', opts?: CallOptions): Promise<void>;
  /**
   * Removes the instance without losing requests: stops new picks, waits for callers and `graceMs`, then deregisters.
   *
   * @throws CoterieError the errors of `setStatus`. After ERR_TIMEOUT or ERR_ABORTED, the instance stays registered as
   *   `draining` and is not picked.
   */
  drain(opts?: DrainOptions): Promise<void>;
}

/** The dependencies of a registration. */
export interface RegistrationParts {
  readonly kv: Kv<string, RegistryRecord>;
  readonly sessions: Sessions;
  readonly logger: Logger | undefined;
}

/** How long `close()` waits for the store. The keys are then deleted in the background, or expire. */
const deregisterMs = 2_000;
const taken = 'another registration has taken over its id';

/** Counts registrations of this process. */
let count = 0;

/** A caller that waits until a version of the desired state is stored. */
interface Settling {
  readonly want: number;
  resolve(): void;
  reject(error: unknown): void;
}

/** The last acknowledged write. */
interface Written {
  readonly session: Session;
  readonly status: InstanceStatus;
  /** The state and its reason, for comparison. */
  readonly text: string;
  readonly revision: number;
}

/**
 * Keeps the stored instance equal to the desired state, until it is closed.
 *
 * An entry belongs to this registration while it carries one of its leases, so a successor's entry is never overwritten
 * or deleted.
 */
export class StoredRegistration implements Registration, SessionDependent {
  readonly id: string;
  deregistered = false;
  readonly #kv: Kv<string, RegistryRecord>;
  readonly #sessions: Sessions;
  readonly #logger: Logger | undefined;
  readonly #what: ReadyDescription;
  readonly #keys: InstanceKeys;
  /** The keys are not unique enough: namespaces have equal keys and share a session. */
  readonly #dependentId = `registration ${++count}`;
  readonly #checks: Checks;
  /** The AsyncLocalStorage context of `register()`, in which the logger is called. */
  readonly #context = new AsyncResource('coterie.registration');
  /** For each of its keys, the last revision at which the key was missing. */
  readonly #missingAt = new Map<string, number>();
  readonly #over = new AbortController();
  readonly #kept: Promise<void>;
  readonly #settling = new Set<Settling>();
  /** Resolves when it has been closed, or replaced. */
  readonly gone: Promise<void>;
  #leave: () => void = () => undefined;
  /** The status set by the application, which overrides the checks. */
  #override: 'maintenance' | 'draining' | undefined;
  /** Why an operator holds it in maintenance. `setStatus` does not end that, because it is also the heartbeat. */
  #held: string | undefined;
  /** A full quota has refused a write, so the reason is left out. */
  #omitsReason = false;
  /** The version of the desired state. */
  #want = 1;
  #wake: () => void = () => undefined;
  #written: Written | undefined;
  /** The stored record may differ from the last write: a later one has failed, or an operator has changed it. */
  #uncertain = false;
  /** Orders up to this revision were meant for a predecessor. It goes back when the cluster's revisions do. */
  #ordersAfter = Infinity;
  #epoch = 0;
  /** The leases of its sessions. An entry with any other lease belongs to a successor. */
  readonly #leases = new Set<number>();
  #replaced = false;
  /** A successor or a full quota has interrupted `drain()`. The drain runs to its end, but writes nothing more. */
  #superseded = false;
  /** The error that ended it. */
  #failure: Error | undefined;
  readonly #scope = new TaskScope(() => this.#deregister().finally(this.#leave));
  #keepsKeys = false;

  constructor({ kv, sessions, logger }: RegistrationParts, what: ReadyDescription, id: string) {
    // First, because it throws if the store is closed. Older hooks wait briefly, since one may close the server.
    this.#scope.closeWith(kv, 'work', undefined, () => briefly(kv, sessions.clock, this.gone));
    this.id = id;
    this.#kv = kv;
    this.#sessions = sessions;
    this.#logger = logger;
    this.#what = what;
    this.#keys = instanceKeys(what.name, id);
    this.#checks = new Checks(what.checks, what.record.address, sessions.clock, {
      changed: () => this.#change(),
      failed: (check, verdict, why) => this.#log(`has a ${verdict} ${check} check`, why),
    });
    this.gone = new Promise((resolve) => (this.#leave = resolve));
    this.#kept = inRootContext(() => this.#keep());
  }

  get status(): InstanceStatus | 'replaced' {
    return this.#replaced ? 'replaced' : this.#wanted;
  }

  get #wanted(): InstanceStatus {
    return this.#override ?? (this.#held === undefined ? this.#checks.verdict : 'maintenance');
  }

  async setStatus(status: 'passing' | 'maintenance', opts?: CallOptions): Promise<void> {
    if (isClosed(this.#kv)) await nextTurn(this.#kv);
    if (status !== 'passing' && status !== 'maintenance')
      throw invalidWrite('status', "must be 'passing' or 'maintenance'; other statuses are set by checks and drain()");
    const call = new Call(callOptions(opts), this.#sessions.clock);
    if (this.deregistered) return;
    if (this.#replaced) throw this.#endError();
    if (this.#override === 'draining')
      throw finalConflict(`${this.#label}: its status cannot be changed after drain()`);
    this.#override = status === 'maintenance' ? status : undefined;
    if (status === 'passing') this.#checks.alive();
    await call.wait(this.settled());
  }

  async drain(opts?: DrainOptions): Promise<void> {
    const { awaitPeers = true, graceMs = 0, ...rest } = callOptions(opts, ['awaitPeers', 'graceMs']);
    checkFlag(awaitPeers, 'awaitPeers');
    checkDuration(graceMs, 'graceMs');
    const { clock } = this.#sessions;
    const call = new Call(rest, clock);
    if (this.#replaced) throw this.#endError();
    this.#override = 'draining';
    // A closing store deregisters before it runs the older hooks. Requests in flight still need the grace period.
    const isLate = this.#scope.closed && isClosing(this.#kv);
    if (!this.deregistered && !isLate) await call.wait(this.settled());
    const { revision, status } = this.#written!;
    if (awaitPeers && status === 'draining' && !this.deregistered)
      await until(this.#kv, { prefix: readersArea }, allHaveSeen(revision), call, clock);
    const grace = new AbortController();
    const unlisten = onceAborted(this.#over.signal, () => grace.abort());
    try {
      if (!this.#over.signal.aborted || isLate) await call.wait(sleep(graceMs, forCalls(clock), grace.signal));
    } finally {
      // After a timeout or an abort, the timer would keep the process alive.
      grace.abort();
      unlisten();
    }
    await this.close();
  }

  /** Resolves when the current desired state is stored. */
  settled(): Promise<void> {
    this.#change();
    return new Promise((resolve, reject) => {
      const settling = { want: this.#want, resolve, reject };
      const failure = failureOf(this.#kv);
      if (this.#over.signal.aborted) reject(this.#endError());
      else if (failure !== undefined) resolve(rejectLater(this.#kv, failure, 'not-applied'));
      else this.#settling.add(settling);
    });
  }

  #change(): void {
    this.#want++;
    this.#wake();
  }

  async #keep(): Promise<void> {
    const call = new Call({ signal: this.#over.signal }, this.#sessions.clock);
    const unlisten = onFailure(this.#kv, (error) => this.#rejectSettling(withOutcome(error, 'unknown')));
    try {
      await repeat({ ...this.#loop, isFatal: (error) => !this.#mayTryAgain(error) }, async () => {
        const changed = new Promise<void>((resolve) => (this.#wake = resolve));
        const want = this.#want;
        await this.#write(await call.wait(this.#sessions.open()));
        for (const settling of this.#settling)
          if (settling.want <= want && this.#settling.delete(settling)) settling.resolve();
        await changed;
      });
      this.#end();
    } catch (error) {
      if (hasCode(error, 'ERR_CONFLICT')) void this.#closeAsReplaced();
      else this.#end(error);
    }
    unlisten();
  }

  get #loop(): Loop {
    return {
      clock: this.#sessions.clock,
      logger: this.#logger,
      signal: this.#over.signal,
      what: `storing ${this.#label}`,
    };
  }

  /** `register()` receives lasting errors. After it has returned, there is no caller to tell, so writes are retried. */
  #mayTryAgain(error: unknown): boolean {
    if (!(error instanceof CoterieError) || error.code === 'ERR_CONFLICT') return false;
    return this.#written !== undefined || error.retryable || error.outcome === 'unknown' || leaseIsGone(error);
  }

  async #write(session: Session): Promise<void> {
    const written = this.#written;
    const status = this.#wanted;
    const { hasPassed } = this.#checks;
    const same = written?.session === session;
    const deleted = same && this.#wasDeleted(written);
    const why = this.#held ?? (this.#override === undefined ? this.#checks.reason : 'set by the application');
    const state = { status, hasPassed, held: this.#held !== undefined };
    const reason = this.#omitsReason || status === 'draining' ? undefined : why;
    const text = JSON.stringify([state, why]);
    const unchanged = same && written.text === text;
    if (this.#superseded || (unchanged && !deleted && !this.#uncertain)) return;
    const { op } = this.#kv;
    const { instance, leaving } = this.#keys;
    const { lease } = session;
    if (!same) this.#epoch++;
    // The new session may belong to a cluster with lower revisions.
    if (!same) this.#missingAt.clear();
    session.enter(this.#dependentId, this);
    this.#leases.add(lease.id);
    const record = { ...this.#what.record, id: this.id, epoch: this.#epoch, ...state, reason };
    const puts = [
      op.put(instance, record, { lease }),
      ...(status === 'draining' ? [op.put(leaving, { service: this.#what.name }, { lease })] : []),
    ];
    const own = { last: written?.session.lease.id, all: this.#leases };
    let revision: number | undefined;
    this.#uncertain = false;
    try {
      revision = await putIfOwn(this.#kv, instance, own, puts, this.#over.signal);
      this.#omitsReason = false;
    } catch (error) {
      this.#uncertain = true;
      this.#omitsReason ||= storeIsFull(error);
      // The store noticed the expiry before this process did.
      if (leaseIsGone(error)) session.expire();
      if (status !== 'draining' || !storeIsFull(error)) throw error;
      // Deleting the instance stops new picks too, but callers do not acknowledge it.
      await putIfOwn(this.#kv, instance, own, [op.delete(instance)], this.#over.signal);
      this.#superseded = true;
      return;
    }
    if (revision === undefined) {
      if (written?.status !== 'draining') throw this.#conflict(taken);
      this.#superseded = true;
      return;
    }
    this.#written = { session, status, text, revision };
    this.#ordersAfter = Math.min(this.#ordersAfter, revision);
    if (deleted) this.#log('was registered again', 'its key was deleted; use close() or drain() to remove an instance');
    if (written === undefined) void this.#watchKeys();
  }

  /** Whether a key has been deleted since this write. */
  #wasDeleted({ status, revision }: Written): boolean {
    const isMissing = (key: string): boolean => (this.#missingAt.get(key) ?? 0) > revision;
    return isMissing(this.#keys.instance) || (status === 'draining' && isMissing(this.#keys.leaving));
  }

  async #watchKeys(): Promise<void> {
    const isForeign = ({ lease, modRevision }: Entry<string, RegistryRecord>): boolean =>
      // A lagging replica may still show the previous owner of the id.
      modRevision > this.#written!.revision && !(lease !== undefined && this.#leases.has(lease));
    const missing = (key: string, revision: number): void => {
      this.#missingAt.set(key, revision);
      this.#change();
    };
    const written = ({ value, modRevision }: Entry<string, RegistryRecord>): void => {
      if (modRevision > this.#ordersAfter) this.#applyOrder(value as Partial<InstanceRecord> | null);
    };
    const own = { kv: this.#kv, keys: this.#keys, isForeign, written, missing };
    if (!(await watchUntilReplaced(own, this.#loop))) return;
    if (this.#override !== 'draining') await this.#closeAsReplaced();
    else if (this.#written!.status === 'draining') this.#superseded = true;
  }

  /** Carries out an operator's order, if the record has one. */
  #applyOrder(record: Partial<InstanceRecord> | null): void {
    if (record?.order === undefined || this.#over.signal.aborted) return;
    if (record.order === 'deregister') {
      this.deregistered = true;
      this.#override ??= 'maintenance';
      for (const settling of this.#settling) settling.resolve();
      this.#log('was deregistered', 'an operator has removed it');
      void this.close();
      return;
    }
    this.#held = record.order === 'maintenance' ? (record.reason ?? '') : undefined;
    this.#uncertain = true;
    this.#change();
  }

  /** Ends this registration because a successor has its id. */
  #closeAsReplaced(): Promise<void> {
    this.#markReplaced();
    // One of its own writes may still have been in flight.
    return this.close();
  }

  #markReplaced(): void {
    if (this.#over.signal.aborted) return;
    this.#replaced = true;
    const error = this.#conflict(taken);
    this.#end(error);
    this.#log('was replaced', error);
  }

  #log(what: string, why: unknown): void {
    this.#context.runInAsyncScope(report, undefined, this.#logger, `${this.#label} ${what}`, why);
  }

  get #label(): string {
    return `instance '${this.id}' of '${this.#what.name}'`;
  }

  /** The session has ended. The instance is registered again with the next one. */
  lost(): void {
    this.#change();
  }

  #endError(): Error {
    const message = `${this.#label} is no longer registered`;
    return this.#failure ?? new CoterieError('ERR_CLOSED', { message, outcome: 'not-applied' });
  }

  #conflict(why: string): CoterieError {
    return new CoterieError('ERR_CONFLICT', { message: `${this.#label}: ${why}`, outcome: 'not-applied' });
  }

  #end(error?: unknown): void {
    if (error instanceof Error) this.#failure ??= error;
    this.#over.abort();
    this.#wake();
    this.#checks.close();
    this.#rejectSettling(this.#endError());
  }

  #rejectSettling(error: Error): void {
    for (const settling of this.#settling) settling.reject(error);
    this.#settling.clear();
  }

  /** Stops without deleting anything, because a successor in this process takes over the keys. */
  replaced(): Promise<void> {
    this.#keepsKeys ||= !this.#scope.closed;
    return this.#closeAsReplaced();
  }

  close(): Promise<void> {
    return this.#scope.close();
  }

  async #deregister(): Promise<void> {
    this.#end();
    await this.#kept;
    const { current } = this.#sessions;
    current?.leave(this.#dependentId);
    if (current === undefined || this.#keepsKeys) return;
    const { op, cmp } = this.#kv;
    // Each key on its own: the other one may be deleted, or belong to a successor.
    const deleteIfOwn = (key: string) =>
      nested.txn({ compare: [cmp.lease(key, '==', current.lease.id)], success: [op.delete(key)] });
    const parts = { success: [deleteIfOwn(this.#keys.instance), deleteIfOwn(this.#keys.leaving)] };
    try {
      await this.#kv.txn(parts, { timeoutMs: deregisterMs });
    } catch {
      // The session retries this in the background.
      current.remove(nested.txn(parts));
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Whether every reader has acknowledged the drains up to a revision. */
const allHaveSeen =
  (revision: number) =>
  (readers: ReadonlyMap<string, { readonly value: RegistryRecord }>): true | undefined =>
    [...readers.values()].every(({ value }) => (value as Reader).seen >= revision) ? true : undefined;
