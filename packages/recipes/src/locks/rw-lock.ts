import type { AnyKv, CallOptions, Kv } from '@coterie/kv';
import type { Wanted } from '../kernel/acquire.js';
import { callOptions } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { Holding } from '../kernel/holding.js';
import { lockLost } from '../kernel/lock-lost.js';
import { ticketsOf, type Ticket } from '../kernel/queue.js';
import { readersOrWriter } from '../kernel/rules.js';
import type { Sessions } from '../kernel/sessions.js';
import { acquire } from '../kernel/acquire.js';
import { HeldLock, type Lock } from './lock.js';

/** A lock that one writer holds, and nobody beside it. */
export interface WriteLock<T extends AnyKv = Kv> extends Lock<T> {
  /**
   * Lets readers in and goes on as one of them, without a moment in which another writer could come in between. This
   * handle is over then, and its signal fires: whoever writes under it has to stop. Where the answer of the store does
   * not come, the lock is given up.
   *
   * @throws CoterieError ERR_LOCK_LOST; and as every write
   */
  downgrade(opts?: CallOptions): Promise<Lock<T>>;
}

/**
 * A lock that many readers hold together, or one writer alone. First come, first served: a reader that comes after a
 * waiting writer waits, so that neither side keeps the other out. A reader cannot become a writer: two that tried would
 * wait for each other.
 */
export interface RwLock<T extends AnyKv> {
  /** Waits to read. @throws CoterieError as a mutex */
  read(opts?: CallOptions): Promise<Lock<T>>;
  /** Waits to write. @throws CoterieError as a mutex */
  write(opts?: CallOptions): Promise<WriteLock<T>>;
}

/** Makes the read–write lock of a name. */
export function rwLock<T extends AnyKv>(kv: T, sessions: Sessions, name: string, prefix: string): RwLock<T> {
  const queues = [{ name, prefix, rule: readersOrWriter }];
  const take = async (ticket: Wanted['ticket'], opts: CallOptions | undefined) =>
    acquire({ kv: ticketsOf(kv), sessions, name, queues, ticket }, new Call(callOptions(opts), sessions.clock));
  return {
    read: async (opts) => new HeldLock(kv, await take({ mode: 'read' }, opts)),
    write: async (opts) => new HeldWriteLock(kv, await take({}, opts), sessions.member),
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
    this.#holding.assertHeld();
    const kv = ticketsOf(this.#view);
    const reads: Ticket = { member: this.#member, mode: 'read' };
    // Its place in the order stays as it is: that is the revision which made the entry.
    const success = [kv.op.put(entries.keys[0]!, reads, { lease: 'keep' })];
    let seenAt = entries.token;
    await this.#holding.giveAway(async () => {
      const { succeeded, revision } = await kv.txn({ compare: [this.#holding.cmp()], success }, call);
      if (succeeded) {
        seenAt = revision;
        this.#holding.lost('it was changed into a read lock');
        return;
      }
      this.#holding.lost('the store had given it to somebody else');
      throw lockLost(name, 'it was lost before it could be changed');
    });
    if (this.#holding.released) throw lockLost(name, 'it was given back while it was changed');
    return new HeldLock(this.#view, new Holding(kv, session, name, entries, seenAt));
  }
}
