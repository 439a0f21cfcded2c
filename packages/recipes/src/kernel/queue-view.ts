import { CoterieError } from '@coterie/errors';
import type { Kv, WatchBatch } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { isForbidden } from './lasting-faults.js';
import { Backoff } from './backoff.js';
import { limitKey, type Queue, type QueueEntry, type Ticket } from './queue.js';
import type { RecipeClock } from './system-clock.js';
import { sleep } from './waiting.js';

/** Somebody of this process who waits in the queue. */
interface Waiter {
  readonly revision: number;
  admit(): void;
  /** The entry is not there any more. */
  gone(): void;
  fail(error: CoterieError): void;
}

/**
 * A queue as this process sees it while somebody of it waits: one watch for all of them. Each change wakes those whose
 * turn it is and nobody else.
 *
 * It only ever shows whole revisions, so who holds is read off one state and not off two halves of different ones.
 */
export class QueueView {
  readonly #kv: Kv<string, Ticket>;
  readonly #queue: Queue;
  readonly #clock: RecipeClock;
  readonly #onIdle: () => void;
  readonly #over = new AbortController();
  readonly #waiting = new Map<string, Waiter>();
  /** In the order of their revisions: a map keeps that in which keys came. */
  #entries = new Map<string, QueueEntry>();
  #limit: number | undefined;
  /** Up to which the entries are known; 0 while they are being read. */
  #revision = 0;

  /** @param onIdle nobody waits any more: the view is over */
  constructor(kv: Kv<string, Ticket>, queue: Queue, clock: RecipeClock, onIdle: () => void) {
    this.#kv = kv;
    this.#queue = queue;
    this.#clock = clock;
    this.#onIdle = onIdle;
    void inRootContext(() => this.#follow());
  }

  /**
   * Resolves when an entry holds.
   *
   * @param revision that made the entry: what is seen of an earlier one says nothing of it
   * @returns the revision at which it was seen to hold; undefined when it is gone
   * @throws CoterieError ERR_CLOSED
   */
  admitted(key: string, revision: number): Promise<number | undefined> {
    return new Promise((resolve, reject) => {
      const settle = (how: () => void) => () => {
        this.leave(key);
        how();
      };
      const waiter: Waiter = {
        revision,
        admit: settle(() => resolve(this.#revision)),
        gone: settle(() => resolve(undefined)),
        fail: (error) => settle(() => reject(error))(),
      };
      this.#waiting.set(key, waiter);
      if (this.#revision === 0) return;
      this.#miss(key, waiter);
      this.#admit();
    });
  }

  /** Gives up waiting. */
  leave(key: string): void {
    this.#waiting.delete(key);
    if (this.#waiting.size > 0 || this.#over.signal.aborted) return;
    this.#over.abort();
    this.#onIdle();
  }

  async #follow(): Promise<void> {
    const { signal } = this.#over;
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        this.#revision = 0;
        this.#entries = new Map();
        this.#limit = undefined;
        const { prefix } = this.#queue;
        for await (const batch of this.#kv.watch({ prefix }, { initial: true, signal })) {
          this.#take(batch);
          backoff.reset();
        }
        // A watch that ends by itself ends with its store; it never means that anybody's turn has come.
        this.#fail(new CoterieError('ERR_CLOSED', { message: `${this.#queue.name}: the store is closed` }));
      } catch (error) {
        if (isForbidden(error)) this.#fail(error);
        // The state is read anew. Whoever waits has a limit of its own, or a session that ends.
        await sleep(backoff.next(), this.#clock, signal);
      }
    }
  }

  #take({ kind, revision, events }: WatchBatch<string, Ticket>): void {
    const gone: string[] = [];
    for (const event of events) {
      const { key } = event.entry;
      if (event.type === 'delete') {
        this.#entries.delete(key);
        gone.push(key);
        if (key === limitKey(this.#queue)) this.#limit = undefined;
      } else if (key === limitKey(this.#queue)) {
        this.#limit = event.entry.value.limit;
        this.#refuse();
      } else {
        this.#entries.set(key, { key, revision: event.entry.createRevision, ticket: event.entry.value });
      }
    }
    if (kind === 'initial') return;
    this.#revision = revision;
    if (kind !== 'synced') {
      for (const key of gone) this.#waiting.get(key)?.gone();
      this.#admit();
      return;
    }
    // The initial state comes in the order of keys.
    this.#entries = new Map([...this.#entries].sort(([, a], [, b]) => a.revision - b.revision));
    this.#refuse();
    for (const [key, waiter] of [...this.#waiting]) this.#miss(key, waiter);
    this.#admit();
  }

  /** What is seen may be older than an entry: it is still to come then. */
  #miss(key: string, waiter: Waiter): void {
    if (waiter.revision <= this.#revision && !this.#entries.has(key)) waiter.gone();
  }

  /** A new limit may leave entries without hope. */
  #refuse(): void {
    const limit = this.#limit;
    if (limit === undefined) return;
    for (const [key, waiter] of [...this.#waiting]) {
      const entry = this.#entries.get(key);
      const error = entry && this.#queue.refuse?.(entry.ticket, limit);
      if (error !== undefined) waiter.fail(error);
    }
  }

  #admit(): void {
    if (this.#waiting.size === 0) return;
    const state = { entries: this.#entries.values(), limit: this.#limit };
    for (const { key } of this.#queue.rule(state)) this.#waiting.get(key)?.admit();
  }

  #fail(error: CoterieError): void {
    for (const waiter of [...this.#waiting.values()]) waiter.fail(error);
  }
}
