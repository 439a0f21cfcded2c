import { CoterieError } from '@coterie/errors';
import type { AnyKv, CallOptions, EndlessOptions } from '@coterie/kv';
import type { Wanted } from '../kernel/acquire.js';
import { callOptions } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { deadlock } from '../kernel/critical-section.js';
import { finalConflict } from '../kernel/errors.js';
import { checkInteger } from '../kernel/numbers.js';
import { limitKey, readQueue, ticketsOf, type Queue, type Ticket } from '../kernel/queue.js';
import { permits as permitsRule } from '../kernel/rules.js';
import type { Sessions } from '../kernel/sessions.js';
import type { Acquirer, Claim, LockAcquirer } from './acquirer.js';
import type { Lock } from './lock.js';
import { observeSemaphore, type SemaphoreState } from './observe.js';

/** Options for acquiring a semaphore. */
export interface PermitOptions {
  /** The number of permits to acquire. Default 1. */
  permits?: number | undefined;
}

/** A distributed counting semaphore. A crashed process's permits are released when its session expires. */
export interface Semaphore<T extends AnyKv> extends Omit<Acquirer<T>, 'acquire' | 'tryAcquire'> {
  /**
   * Waits for the permits in FIFO order: small requests do not overtake a large one.
   *
   * Inside `run`, the outer permits stay held, so a request for more than the rest would deadlock.
   *
   * @throws CoterieError ERR_CONFLICT if the cluster stores another limit, or the request exceeds the limit;
   *   ERR_DEADLOCK if it exceeds what the caller's own permits leave free; the errors of a mutex's `acquire`
   */
  acquire(opts?: CallOptions & PermitOptions): Promise<Lock<T>>;
  tryAcquire(opts?: CallOptions & PermitOptions): Promise<Lock<T> | undefined>;
  /**
   * Sets the limit for the whole cluster. The limit persists even when no permit is held. Lowering it does not affect
   * current holders; new callers wait until enough permits are free.
   *
   * @param opts `expect`: change the limit only if it currently has this value
   * @throws CoterieError ERR_CONFLICT if `expect` does not match
   */
  setLimit(limit: number, opts?: CallOptions & { expect?: number | undefined }): Promise<void>;
  /** Yields the semaphore's current usage, then each change, like a mutex's `observe`. */
  observe(opts?: EndlessOptions): AsyncIterableIterator<SemaphoreState>;
}

const limitMax = 1_000_000;
/** How often `setLimit` is tried while other processes keep changing the limit. */
const setLimitAttempts = 16;

export class StoredSemaphore<T extends AnyKv> implements Semaphore<T> {
  readonly #acquirer: LockAcquirer<T>;
  readonly #wanted: Omit<Wanted, 'ticket' | 'onEntered'>;
  readonly #queue: Queue;
  #limit: number;
  /** Once its limit has matched the cluster's, this process follows changes of the stored limit. */
  #agreed = false;
  /** Counts the calls of `setLimit` that have succeeded. */
  #changes = 0;

  constructor(kv: T, acquirer: LockAcquirer<T>, sessions: Sessions, name: string, prefix: string, limit: unknown) {
    this.#acquirer = acquirer;
    this.#limit = permitsOf(limit, 'limit');
    this.#queue = {
      name,
      prefix,
      rule: permitsRule,
      additive: true,
      refuse: (ticket, most) => tooMany(name, ticket, most),
    };
    this.#wanted = { kv: ticketsOf(kv), sessions, name, queues: [this.#queue] };
  }

  async acquire(opts?: CallOptions & PermitOptions): Promise<Lock<T>> {
    const { permits, ...call } = callOptions(opts, ['permits']);
    return this.#acquirer.acquire(this.#claim(permits, this.#acquirer.inside), call);
  }

  async tryAcquire(opts?: CallOptions & PermitOptions): Promise<Lock<T> | undefined> {
    const { permits, ...call } = callOptions(opts, ['permits']);
    return this.#acquirer.tryAcquire(this.#claim(permits, 0), call);
  }

  async run<R>(fn: (lock: Lock<T>) => R | PromiseLike<R>, opts?: CallOptions): Promise<R> {
    return this.#acquirer.run(this.#claim(undefined, this.#acquirer.inside), fn, opts);
  }

  observe(opts?: EndlessOptions): AsyncIterableIterator<SemaphoreState> {
    const { kv, sessions } = this.#wanted;
    return observeSemaphore(kv, this.#queue, sessions.clock, () => this.#limit, opts);
  }

  /** @param inside the permits that the caller holds in `run` while it waits */
  #claim(permits = 1, inside: number): Claim {
    const ticket = { permits: permitsOf(permits, 'permits'), limit: this.#limit };
    const changes = this.#changes;
    const onEntered = (other: Ticket | undefined, set: number | undefined) => {
      // The answer may be older than the new limit.
      if (changes === this.#changes) this.#agree(set ?? other?.limit ?? this.#limit, set !== undefined);
      const error = tooMany(this.#queue.name, ticket, this.#limit);
      if (error !== undefined) throw error;
      if (inside > 0 && inside + permits > this.#limit) {
        const why = `has ${this.#limit} permits, of which the caller holds ${inside} itself while it waits for ${permits}`;
        throw deadlock(this.#queue.name, why);
      }
    };
    return { wanted: { ...this.#wanted, ticket, onEntered }, shared: true };
  }

  /**
   * @param set whether the limit is the stored one, and not that of another entry
   * @throws CoterieError ERR_CONFLICT
   */
  #agree(limit: number, set: boolean): void {
    if (limit !== this.#limit && !(this.#agreed && set)) {
      const message = `${this.#queue.name} has the limit ${limit} in the cluster and ${this.#limit} here; setLimit() changes it`;
      throw finalConflict(message);
    }
    this.#limit = limit;
    this.#agreed = true;
  }

  async setLimit(limit: number, opts?: CallOptions & { expect?: number | undefined }): Promise<void> {
    const { expect, signal, timeoutMs } = callOptions(opts, ['expect']);
    permitsOf(limit, 'limit');
    if (expect !== undefined) permitsOf(expect, 'expect');
    const { kv, sessions } = this.#wanted;
    const call = new Call({ signal, timeoutMs }, sessions.clock);
    const key = limitKey(this.#queue);
    for (let attempt = 0; attempt < setLimitAttempts; attempt++) {
      const current = await kv.get(key, call.rest());
      const { entries } = await readQueue(kv, this.#queue, call.rest());
      const [first] = entries;
      const present = current?.value.limit ?? first?.ticket.limit ?? this.#limit;
      if (expect !== undefined && expect !== present) {
        throw finalConflict(`${this.#queue.name} has the limit ${present}, not ${expect}`);
      }
      const value: Ticket = { member: sessions.member, limit };
      const { ok } = await kv.put(key, value, { ...call.rest(), ifRevision: current?.modRevision ?? 0 });
      if (!ok) continue;
      this.#limit = limit;
      this.#agreed = true;
      this.#changes++;
      return;
    }
    throw new CoterieError('ERR_CONFLICT', { message: `the limit of ${this.#queue.name} was changed concurrently` });
  }
}

function permitsOf(value: unknown, argument: string): number {
  checkInteger(argument, value, 1, limitMax);
  return value;
}

/** A request for more than the limit would block all waiters behind it. */
function tooMany(name: string, { permits = 1 }: Ticket | { permits: number }, limit: number): CoterieError | undefined {
  if (permits <= limit) return undefined;
  return finalConflict(`${name} has ${limit} permits in total; ${permits} were requested`);
}
