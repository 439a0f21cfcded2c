import type { AnyKv, CallOptions, Kv } from '@coterie/kv';
import { acquire, type Wanted } from '../kernel/acquire.js';
import { callOptions } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { lockLost } from '../kernel/errors.js';
import { refuseLost } from '../kernel/hold.js';
import { Holding } from '../kernel/holding.js';
import { ticketsOf, type Ticket } from '../kernel/queue.js';
import { readersOrWriter } from '../kernel/rules.js';
import type { Sessions } from '../kernel/sessions.js';
import { HeldLock, type Lock } from './lock.js';

/** The exclusive side of a read-write lock. */
export interface WriteLock<T extends AnyKv = Kv> extends Lock<T> {
  /**
   * Atomically converts the write lock into a read lock, so no other writer can come in between. This handle ends and
   * its signal aborts, so stop writing under it. If the store does not respond, the lock is given up.
   *
   * @throws CoterieError ERR_LOCK_LOST; the errors of any write
   */
  downgrade(opts?: CallOptions): Promise<Lock<T>>;
}

/**
 * A read-write lock: many readers or one writer. Waiters are served in FIFO order. A reader that arrives after a
 * waiting writer waits too, so neither side starves. A read lock cannot be upgraded, because two upgrades would
 * deadlock.
 */
export interface RwLock<T extends AnyKv> {
  /**
   * Acquires a shared read lock.
   *
   * @throws CoterieError the errors of a mutex's `acquire`
   */
  read(opts?: CallOptions): Promise<Lock<T>>;
  /**
   * Acquires the exclusive write lock.
   *
   * @throws CoterieError the errors of a mutex's `acquire`
   */
  write(opts?: CallOptions): Promise<WriteLock<T>>;
}

export function rwLock<T extends AnyKv>(kv: T, sessions: Sessions, name: string, prefix: string): RwLock<T> {
  const queues = [{ name, prefix, rule: readersOrWriter, additive: true }];
  const take = async (ticket: Wanted['ticket'], opts: CallOptions | undefined) =>
    acquire({ kv: ticketsOf(kv), sessions, name, queues, ticket }, new Call(callOptions(opts), sessions.clock));
  return {
    read: async (opts) => new HeldLock(kv, await take({ mode: 'read' }, opts)),
    write: async (opts) => new HeldWriteLock(kv, await take({ exclusive: true }, opts), sessions.member),
  };
}

class HeldWriteLock<T extends AnyKv> extends HeldLock<T> implements WriteLock<T> {
  readonly #view: T;
  readonly #holding: Holding;
  readonly #member: string;

  constructor(kv: T, holding: Holding, member: string) {
    super(kv, holding);
    this.#view = kv;
    this.#holding = holding;
    this.#member = member;
  }

  async downgrade(opts?: CallOptions): Promise<Lock<T>> {
    const { name, entries, session } = this.#holding;
    const call = callOptions(opts);
    if (!this.#holding.held) await refuseLost(this.#view, this.#holding);
    const kv = ticketsOf(this.#view);
    const reads: Ticket = { member: this.#member, mode: 'read', at: entries.at };
    // The entry keeps its position, which is its create revision.
    const success = [kv.op.put(entries.keys[0]!, reads, { lease: 'keep' })];
    let seenAt = entries.token;
    await this.#holding.handOver(async () => {
      const { succeeded, revision } = await kv.txn({ compare: [this.#holding.cmp()], success }, call);
      if (succeeded) {
        seenAt = revision;
        this.#holding.lost('it was downgraded to a read lock');
        return;
      }
      this.#holding.lost('it is no longer held in the store');
      throw lockLost(name, 'it was lost before it could be downgraded');
    });
    if (this.#holding.released) throw lockLost(name, 'it was released during the downgrade');
    return new HeldLock(this.#view, new Holding(kv, session, name, entries, seenAt));
  }
}
