import { AsyncResource } from 'node:async_hooks';
import { CoterieError, invalidWrite } from '@coterie/errors';
import {
  type CallOptions,
  type Closable,
  type Entry,
  type Kv,
  type Logger,
  onceAborted,
  op as nested,
} from '@coterie/kv';
import { callOptions, checkFlag, isDuration } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { leaseIsGone } from '../kernel/lock-lost.js';
import { Pauses } from '../kernel/pauses.js';
import { report } from '../kernel/report.js';
import type { Session, Tenant } from '../kernel/session.js';
import type { Sessions } from '../kernel/sessions.js';
import { until } from '../kernel/until.js';
import { sleep } from '../kernel/waiting.js';
import type { ReadyDescription } from './description.js';
import { Checks } from './health/checks.js';
import type { InstanceStatus } from './instance.js';
import { instanceKeys, readersArea, type InstanceKeys } from './keys.js';
import { putIfOwn, watchUntilReplaced } from './own-keys.js';
import type { Reader, RegistryRecord } from './records.js';

/** How an instance leaves. */
export interface DrainOptions extends CallOptions {
  /** Waits until every process that picks instances, and is not cut off, knows that this one leaves. Default true. */
  awaitPeers?: boolean | undefined;
  /** Then waits so long for what is under way, in ms. Default 0. */
  graceMs?: number | undefined;
}

/** An instance that is registered, for as long as its process lives: when its session is lost, it comes back. */
export interface Registration extends Closable {
  readonly id: string;
  /** `replaced`: somebody else has registered its id, and it does not come back. The logger is told, too. */
  readonly status: InstanceStatus | 'replaced';
  /**
   * Takes it out for a while, or back in; `'passing'` is a sign of life for checks of type `ttl`, and its checks decide
   * as before. Resolves when the store has it.
   *
   * @throws CoterieError ERR_CONFLICT when it leaves, or somebody else has registered its id; ERR_CLOSED; and as every
   *   write
   */
  setStatus(status: 'passing' | 'maintenance', opts?: CallOptions): Promise<void>;
  /**
   * Leaves without a request being lost: nobody picks it any more, then it goes.
   *
   * @throws CoterieError as `setStatus`; ERR_TIMEOUT and ERR_ABORTED while it waits: it is not picked then, and stays
   */
  drain(opts?: DrainOptions): Promise<void>;
}

/** Where instances are registered. */
export interface RegistrationParts {
  readonly kv: Kv<string, RegistryRecord>;
  readonly sessions: Sessions;
  readonly logger: Logger | undefined;
}

const taken = 'another registration has taken over its id';

/** Counts registrations of this process. */
let count = 0;

/** Somebody who waits until the store has what is wanted. */
interface Settling {
  readonly want: number;
  resolve(): void;
  reject(error: unknown): void;
}

/** What the store has of it. */
interface Written {
  readonly session: Session;
  readonly status: InstanceStatus;
  readonly hasPassed: boolean;
  readonly revision: number;
}

/**
 * Sees to it that the store has what is wanted: writes when one of them has changed, until it is closed.
 *
 * An entry is its own for as long as it has the lease of its session, so nobody takes away what others have registered
 * under the same id since.
 */
export class StoredRegistration implements Registration, Tenant {
  readonly id: string;
  readonly #kv: Kv<string, RegistryRecord>;
  readonly #sessions: Sessions;
  readonly #logger: Logger | undefined;
  readonly #what: ReadyDescription;
  readonly #keys: InstanceKeys;
  /** Its keys would not do: views of one store have the same ones, and share a session. */
  readonly #tenancy = `registration ${++count}`;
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
  /** What its owner has said, which comes before what its checks say. */
  #said: 'maintenance' | 'draining' | undefined;
  /** Counts what was wanted. */
  #want = 1;
  #wake: () => void = () => undefined;
  #written: Written | undefined;
  /** The last write failed, but may have been applied. */
  #uncertain = false;
  #epoch = 0;
  /** Of its sessions: what is written with another one is not its own. */
  readonly #leases = new Set<number>();
  #replaced = false;
  /** A successor took over the id during `drain()`. The drain runs to its end, but writes nothing more. */
  #superseded = false;
  /** Why it cannot be kept. */
  #failure: Error | undefined;
  #closed: Promise<void> | undefined;

  constructor({ kv, sessions, logger }: RegistrationParts, what: ReadyDescription, id: string) {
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
    this.#kept = this.#keep();
  }

  get status(): InstanceStatus | 'replaced' {
    return this.#replaced ? 'replaced' : this.#wanted;
  }

  get #wanted(): InstanceStatus {
    return this.#said ?? this.#checks.verdict;
  }

  async setStatus(status: 'passing' | 'maintenance', opts?: CallOptions): Promise<void> {
    if (status !== 'passing' && status !== 'maintenance')
      throw invalidWrite('status', "must be 'passing' or 'maintenance': the rest is up to checks and drain()");
    const call = new Call(callOptions(opts), this.#sessions.clock);
    if (this.#replaced) throw this.#why();
    if (this.#said === 'draining') throw this.#conflict('its status cannot be changed after drain()');
    this.#said = status === 'maintenance' ? status : undefined;
    if (status === 'passing') this.#checks.alive();
    await call.wait(this.settled());
  }

  async drain(opts?: DrainOptions): Promise<void> {
    const { awaitPeers = true, graceMs = 0, ...rest } = callOptions(opts, ['awaitPeers', 'graceMs']);
    checkFlag(awaitPeers, 'awaitPeers');
    if (!isDuration(graceMs)) throw invalidWrite('graceMs', 'must be a number from 0 on');
    const { clock } = this.#sessions;
    const call = new Call(rest, clock);
    if (this.#replaced) throw this.#why();
    this.#said = 'draining';
    await call.wait(this.settled());
    const { revision } = this.#written!;
    if (awaitPeers) await until(this.#kv, { prefix: readersArea }, allHaveSeen(revision), call, clock);
    const grace = new AbortController();
    const unlisten = onceAborted(this.#over.signal, () => grace.abort());
    try {
      if (!this.#over.signal.aborted) await call.wait(sleep(graceMs, clock, grace.signal));
    } finally {
      // After a timeout or an abort, the timer would keep the process alive.
      grace.abort();
      unlisten();
    }
    await this.close();
  }

  /** Resolves when the store has what is wanted now. */
  settled(): Promise<void> {
    this.#change();
    return new Promise((resolve, reject) => {
      const settling = { want: this.#want, resolve, reject };
      if (this.#over.signal.aborted) reject(this.#why());
      else this.#settling.add(settling);
    });
  }

  #change(): void {
    this.#want++;
    this.#wake();
  }

  async #keep(): Promise<void> {
    const pauses = new Pauses();
    const { signal } = this.#over;
    while (!signal.aborted) {
      const changed = new Promise<void>((resolve) => (this.#wake = resolve));
      const want = this.#want;
      try {
        await this.#write(await this.#sessions.open());
      } catch (error) {
        if (!this.#mayTryAgain(error)) {
          if (error instanceof CoterieError && error.code === 'ERR_CONFLICT') void this.#giveWay();
          else this.#end(error);
          return;
        }
        await sleep(pauses.next(), this.#sessions.clock, signal);
        continue;
      }
      pauses.reset();
      for (const settling of this.#settling) {
        if (settling.want > want) continue;
        this.#settling.delete(settling);
        settling.resolve();
      }
      await changed;
    }
  }

  /** Whoever registers is told what is wrong. Later nobody waits, and there is only trying again. */
  #mayTryAgain(error: unknown): boolean {
    if (!(error instanceof CoterieError)) return false;
    if (error.code === 'ERR_CLOSED' || error.code === 'ERR_CONFLICT') return false;
    return this.#written !== undefined || error.retryable || error.outcome === 'unknown' || leaseIsGone(error);
  }

  async #write(session: Session): Promise<void> {
    const written = this.#written;
    const status = this.#wanted;
    const { hasPassed } = this.#checks;
    const same = written?.session === session;
    const deleted = same && this.#wasDeleted(written);
    const unchanged = same && written.status === status && written.hasPassed === hasPassed;
    if (this.#superseded || (unchanged && !deleted && !this.#uncertain)) return;
    const { op } = this.#kv;
    const { instance, leaving } = this.#keys;
    const { lease } = session;
    if (!same) this.#epoch++;
    session.enter(this.#tenancy, this);
    this.#leases.add(lease.id);
    const record = { ...this.#what.record, id: this.id, status, epoch: this.#epoch, hasPassed };
    const puts = [
      op.put(instance, record, { lease }),
      ...(status === 'draining' ? [op.put(leaving, { service: this.#what.name }, { lease })] : []),
    ];
    let revision: number | undefined;
    try {
      revision = await putIfOwn(this.#kv, instance, { last: written?.session.lease.id, all: this.#leases }, puts);
      this.#uncertain = false;
    } catch (error) {
      this.#uncertain = true;
      // The store noticed the expiry before this process did.
      if (leaseIsGone(error)) session.expire();
      throw error;
    }
    if (revision === undefined) {
      if (written?.status !== 'draining') throw this.#conflict(taken);
      this.#superseded = true;
      return;
    }
    this.#written = { session, status, hasPassed, revision };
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
    const own = { kv: this.#kv, keys: this.#keys, clock: this.#sessions.clock, isForeign, missing };
    if (!(await watchUntilReplaced(own, this.#over.signal))) return;
    if (this.#said !== 'draining') await this.#giveWay();
    else if (this.#written!.status === 'draining') this.#superseded = true;
  }

  /** Somebody else has its id from now on. */
  #giveWay(): Promise<void> {
    this.#yield();
    // A write of its own may still have been under way.
    return this.close();
  }

  #yield(): void {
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

  /** The session is over: it is registered again with the next one. */
  lost(): void {
    this.#change();
  }

  stop(): Promise<void> {
    return this.close();
  }

  #why(): Error {
    return (
      this.#failure ??
      new CoterieError('ERR_CLOSED', {
        message: `${this.#label} is no longer registered`,
        outcome: 'not-applied',
      })
    );
  }

  #conflict(why: string): CoterieError {
    return new CoterieError('ERR_CONFLICT', {
      message: `${this.#label}: ${why}`,
      outcome: 'not-applied',
    });
  }

  #end(error?: unknown): void {
    if (error instanceof Error) this.#failure ??= error;
    this.#over.abort();
    this.#wake();
    this.#checks.close();
    for (const settling of this.#settling) settling.reject(this.#why());
    this.#settling.clear();
  }

  /** Somebody else in this process registers its id: what is in the store is theirs from now on. */
  replaced(): Promise<void> {
    return (this.#closed ??= this.#letGo());
  }

  async #letGo(): Promise<void> {
    this.#yield();
    await this.#kept;
    this.#sessions.current?.leave(this.#tenancy);
    this.#leave();
  }

  close(): Promise<void> {
    return (this.#closed ??= this.#close().finally(() => this.#leave()));
  }

  async #close(): Promise<void> {
    this.#end();
    await this.#kept;
    const { current } = this.#sessions;
    if (current === undefined) return;
    current.leave(this.#tenancy);
    const { op, cmp } = this.#kv;
    // Each key on its own: the other one may be deleted, or belong to a successor.
    const deleteIfOwn = (key: string) =>
      nested.txn({ compare: [cmp.lease(key, '==', current.lease.id)], success: [op.delete(key)] });
    const parts = { success: [deleteIfOwn(this.#keys.instance), deleteIfOwn(this.#keys.leaving)] };
    try {
      await this.#kv.txn(parts);
    } catch {
      // In the background, however often that has to be tried.
      current.remove(nested.txn(parts));
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Every process that picks instances knows of all that leave up to a revision. */
const allHaveSeen =
  (revision: number) =>
  (readers: ReadonlyMap<string, { readonly value: RegistryRecord }>): true | undefined =>
    [...readers.values()].every(({ value }) => (value as Reader).seen >= revision) ? true : undefined;
