import { CoterieError } from '@coterie/errors';
import { onceAborted, type Kv } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { isForbidden } from './errors.js';
import { QueueOrder } from './queue-order.js';
import { limitKey, type Queue, type Ticket } from './queue.js';
import type { Session } from './session.js';
import { statesOf } from './states.js';
import { placeIn } from './unfenced.js';

/** A queue with fewer entries is cheaper to read again than to follow while nobody waits. */
const followedEntriesMin = 16;

/** A caller in this process that waits in the queue. */
interface Waiter {
  readonly revision: number;
  /** It gives up if it does not hold when its entry is first seen. */
  readonly once: boolean;
  resolve(revision: number | undefined): void;
  reject(error: unknown): void;
}

/**
 * A queue as this process sees it, with one watch for all its waiters. A change wakes only those that it admits.
 *
 * It shows only whole revisions, so the holders are never derived from parts of two states.
 *
 * A long queue is still followed after the last waiter, so that the next one need not read it again. That ends with the
 * session, or after as many changes as the queue has entries: from then on, following costs more than a read.
 */
export class QueueView {
  readonly #kv: Kv<string, Ticket>;
  readonly #queue: Queue;
  readonly #session: Session;
  readonly #over = new AbortController();
  readonly #waiting = new Map<string, Waiter>();
  /** Undefined while the entries are being read. */
  #order: QueueOrder | undefined;
  #idleChanges = 0;

  /** @param onOver called when the view has ended */
  constructor(kv: Kv<string, Ticket>, queue: Queue, session: Session, onOver: () => void) {
    this.#kv = kv;
    this.#queue = queue;
    this.#session = session;
    const unlisten = onceAborted(session.lease.signal, () => this.#endIfIdle());
    this.#over.signal.addEventListener('abort', () => {
      unlisten();
      onOver();
    });
    void inRootContext(() =>
      this.#follow()
        .catch((error: unknown) => this.#reject(error))
        .then(() => this.#over.abort()),
    );
  }

  /**
   * Resolves when an entry is admitted. Call `leave` afterwards, whatever the outcome.
   *
   * @param revision the revision that created the entry; earlier states are ignored
   * @returns the revision of its admission, or undefined if it is gone, or if `once` is set and it would have to wait
   * @throws CoterieError ERR_CLOSED
   */
  admitted(key: string, revision: number, once: boolean): Promise<number | undefined> {
    this.#idleChanges = 0;
    return new Promise((resolve, reject) => {
      this.#waiting.set(key, { revision, once, resolve, reject });
      this.#decide(key);
    });
  }

  /** Ends a wait. */
  leave(key: string): void {
    this.#waiting.delete(key);
    this.#endIfIdle();
  }

  #endIfIdle(): void {
    if (this.#waiting.size > 0) return;
    const size = this.#order?.entries.size ?? 0;
    if (size < followedEntriesMin || this.#idleChanges > size || this.#session.lease.signal.aborted) this.#over.abort();
  }

  async #follow(): Promise<void> {
    const [{ prefix, name }, { clock, logger }] = [this.#queue, this.#session];
    // After other errors, waiters are bounded by their own timeout or their session.
    const onError = (error: unknown): void => {
      this.#order = undefined;
      if (isForbidden(error)) this.#reject(error);
      this.#endIfIdle();
    };
    const loop = { clock, logger, signal: this.#over.signal, what: `waiting for ${name}`, onError };
    for await (const state of statesOf(this.#kv, [{ prefix }], loop)) {
      const admitted = (this.#order ??= new QueueOrder(this.#queue, state)).advance();
      // A new limit may make any entry impossible to admit.
      const all = state.isWhole || state.changed.includes(limitKey(this.#queue));
      for (const key of all ? this.#waiting.keys() : [...state.changed, ...admitted]) this.#decide(key);
      if (this.#waiting.size === 0) this.#idleChanges += state.changed.length;
      this.#endIfIdle();
    }
    if (this.#waiting.size > 0) throw new CoterieError('ERR_CLOSED', { message: `${name}: the store is closed` });
  }

  #reject(error: unknown): void {
    this.#order = undefined;
    for (const waiter of this.#waiting.values()) waiter.reject(error);
  }

  #decide(key: string): void {
    const [waiter, order] = [this.#waiting.get(key), this.#order];
    // The state may be older than the entry.
    if (waiter === undefined || order === undefined || order.revision < waiter.revision) return;
    const [queued, limit] = [order.waiters.get(key), order.storedLimit];
    const refusal = queued && limit !== undefined ? this.#queue.refuse?.(queued.ticket, limit) : undefined;
    if (queued === undefined) waiter.resolve(order.entries.has(key) ? order.revision : undefined);
    else if (refusal !== undefined) waiter.reject(refusal);
    else if (waiter.once) waiter.resolve(undefined);
  }
}

/** The views of each store, by namespace and prefix. */
const byStore = new WeakMap<object, Map<string, QueueView>>();

/** The view of a queue that all waiters in this process share. */
export function viewOf(kv: Kv<string, Ticket>, queue: Queue, session: Session): QueueView {
  const { store, namespace } = placeIn(kv);
  const views = byStore.get(store) ?? new Map<string, QueueView>();
  byStore.set(store, views);
  const place = namespace + queue.prefix;
  const known = views.get(place);
  if (known !== undefined) return known;
  const view = new QueueView(kv, queue, session, () => views.delete(place));
  views.set(place, view);
  return view;
}
