import { CoterieError, invalidWrite } from '@coterie/errors';
import type { AnyKv, CallOptions, EndlessOptions } from '@coterie/kv';
import { acquire } from '../kernel/acquire.js';
import { callOptions, checkFlag, optionsOf } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { deadlock, CriticalSection } from '../kernel/critical-section.js';
import { keyOf, type Kind } from '../kernel/names.js';
import { ticketsOf, type Queue } from '../kernel/queue.js';
import { alone, permits, readersOrWriter } from '../kernel/rules.js';
import { sessionsOf, type SessionOptions, type Sessions } from '../kernel/sessions.js';
import { placeIn } from '../kernel/unfenced.js';
import { LockAcquirer, type Acquirer } from './acquirer.js';
import { Degrading } from './degrading.js';
import { HeldLock, type Lock } from './lock.js';
import { observeLock, type LockState } from './observe.js';
import { acquiredOf, releaseOther, type Acquired } from './release.js';
import { rwLock, type RwLock } from './rw-lock.js';
import { StoredSemaphore, type Semaphore } from './semaphore.js';

/** A distributed lock with one holder at a time. */
export interface Mutex<T extends AnyKv> extends Acquirer<T> {
  /**
   * Yields the lock's current state, then each change. The first value waits until the cluster has a leader. A slow
   * consumer gets the latest value. Ends when `signal` aborts or the store closes. Throws if the peer fails or is
   * removed.
   */
  observe(opts?: EndlessOptions): AsyncIterableIterator<LockState>;
}

/** Options of a mutex. */
export interface MutexOptions {
  /**
   * Lets code inside `run` acquire the mutex again. Nested calls run one after another.
   *
   * A handle's owner cannot be tracked, so `acquire` and `tryAcquire` are allowed only inside `run`, one handle at a
   * time. Otherwise they reject with `ERR_DEADLOCK`.
   */
  reentrant?: boolean | undefined;
  /**
   * What happens if the cluster does not respond within `timeoutMs` (by default, the session's TTL).
   *
   * - `'throw'` (default): the call rejects.
   * - `'local'`: the call gets a lock with `mode: 'degraded'`, which excludes only callers in this process.
   *
   * All users of this mutex in one process must pass the same value.
   */
  onUnavailable?: 'throw' | 'local' | undefined;
}

/** Creates locks by name. */
export interface Locks<T extends AnyKv> {
  /**
   * Returns a lock with one holder at a time.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  mutex(name: string, opts?: MutexOptions): Mutex<T>;
  /**
   * Returns a read-write lock: many readers or one writer.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  rw(name: string): RwLock<T>;
  /**
   * Returns a semaphore with `limit` permits. The cluster stores the limit and refuses callers that pass another one.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  semaphore(name: string, opts: { limit: number }): Semaphore<T>;
  /**
   * Acquires several mutexes, all or none. Concurrent calls cannot deadlock each other.
   *
   * @throws CoterieError the errors of a mutex's `acquire`; ERR_TOO_MANY_OPS for more than 32 names
   */
  all(names: readonly string[], opts?: CallOptions): Promise<Lock<T>>;
  /**
   * Force-releases a lock of any kind by its token, and notifies the holder.
   *
   * @returns false if no holder has this token
   */
  release(what: Acquired, opts?: CallOptions): Promise<boolean>;
}

/**
 * Creates distributed locks on a store. Writes through `lock.kv` are fenced: the store refuses them once the lock is
 * lost, however long its holder was paused.
 *
 * Uses no resources until the first lock is acquired. Locks with the same store and `ttlMs` share one session.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @example
 * ```ts
 * import { createLocks, type Kv } from 'coterie';
 *
 * export async function pay(kv: Kv, order: string): Promise<void> {
 *   await createLocks(kv)
 *     .mutex(`orders/${order}`)
 *     .run(async (lock) => {
 *       if ((await lock.kv.get(`orders/${order}/state`))?.value === 'paid') return;
 *       await lock.kv.put(`orders/${order}/state`, 'paid');
 *     });
 * }
 * ```
 */
export function createLocks<T extends AnyKv>(kv: T, opts?: SessionOptions): Locks<T> {
  const sessions = sessionsOf(kv, opts);
  const tickets = ticketsOf(kv);
  const queueOf = (kind: Kind, name: string, rule: Queue['rule'], what: string): Queue => ({
    // First, because it rejects a name that is not a string.
    prefix: `${keyOf(kind, name)}/`,
    name: `${what} '${name}'`,
    rule,
  });
  const mutexOf = (name: string) => queueOf('mutex', name, alone, 'lock');
  const rwOf = (name: string) => queueOf('rw', name, readersOrWriter, 'lock');
  const semaphoreOf = (name: string) => queueOf('semaphore', name, permits, 'semaphore');
  return {
    mutex(name, options) {
      const { reentrant, onUnavailable = 'throw' } = optionsOf(options, ['reentrant', 'onUnavailable']);
      checkFlag(reentrant, 'reentrant');
      if (onUnavailable !== 'throw' && onUnavailable !== 'local')
        throw invalidWrite('onUnavailable', "must be 'throw' or 'local'");
      const queue = mutexOf(name);
      const acquirer = new LockAcquirer(kv, queue.prefix);
      const wanted = { kv: tickets, sessions, name: queue.name, queues: [queue], ticket: {}, exclusive: true };
      const local = onUnavailable === 'local';
      const degrading = local ? new Degrading(kv, sessions, queue.prefix, opts?.logger) : undefined;
      const claim = { wanted, reentrant, degrading };
      return {
        acquire: (call) => acquirer.acquire(claim, call),
        tryAcquire: (call) => acquirer.tryAcquire(claim, call),
        run: (fn, call) => acquirer.run(claim, fn, call),
        observe: (call) => observeLock({ kv: tickets, prefix: queue.prefix, clock: sessions.clock }, call),
      };
    },
    rw(name) {
      const queue = rwOf(name);
      return rwLock(kv, sessions, queue.name, queue.prefix);
    },
    semaphore(name, options) {
      const { limit } = optionsOf(options, ['limit']);
      const queue = semaphoreOf(name);
      return new StoredSemaphore(kv, new LockAcquirer(kv, queue.prefix), sessions, queue.name, queue.prefix, limit);
    },
    async all(names, call) {
      if (!Array.isArray(names)) throw invalidWrite('names', 'must be an array of names');
      return acquireTogether(kv, sessions, [...new Set(names as readonly string[])].map(mutexOf), callOptions(call));
    },
    async release(what, call) {
      const { name, token } = acquiredOf(what);
      const queues = [mutexOf(name), rwOf(name), semaphoreOf(name)];
      return releaseOther(kv, sessions, queues, { name, token }, callOptions(call));
    },
  };
}

/** The most locks that one call acquires. */
const togetherMax = 32;

/**
 * Acquires several locks, all or none. It enters all queues in one revision, so two callers have the same order in
 * every queue and cannot deadlock.
 */
async function acquireTogether<T extends AnyKv>(
  kv: T,
  sessions: Sessions,
  queues: readonly Queue[],
  opts: CallOptions | undefined,
): Promise<Lock<T>> {
  if (queues.length === 0) throw invalidWrite('names', 'must have at least one name');
  if (queues.length > togetherMax) {
    const message = `${queues.length} locks were requested together; ${togetherMax} are allowed`;
    throw new CoterieError('ERR_TOO_MANY_OPS', { message, limit: togetherMax, outcome: 'not-applied' });
  }
  const { store, namespace } = placeIn(kv);
  for (const { name, prefix } of queues)
    if (CriticalSection.of(store, namespace + prefix) !== undefined)
      throw deadlock(name, 'is already held by the caller: pass the held lock down');
  const name = queues.map((queue) => queue.name).join(', ');
  const ticket = { also: queues.map(({ prefix }) => prefix) };
  const call = new Call(opts, sessions.clock);
  return new HeldLock(kv, await acquire({ kv: ticketsOf(kv), sessions, name, queues, ticket }, call));
}
