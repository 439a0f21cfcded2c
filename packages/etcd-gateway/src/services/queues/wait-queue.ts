import { onceAborted, type RawBatch } from '@coterie/kv';
import { prefixRange, type KeyRange } from '@coterie/kv/commands';
import { despiteCompaction } from '../../kv/range-reader.js';
import { gatewayError } from '../../wire/status.js';
import type { QueueReader } from './queue-reader.js';

/** A caller's key. Its create revision is its place in the queue. */
export interface Ticket {
  readonly key: string;
  readonly createRevision: number;
}

/** A ticket with the write that its call has made or found. */
export interface Place extends Ticket {
  readonly modRevision: number;
}

/** How a wait ended, and at which revision. A wait is only `canceled` while an older key exists. */
export interface Outcome {
  readonly state: 'first' | 'deleted' | 'canceled';
  readonly revision: number;
}

interface Waiter extends Place {
  readonly signal: AbortSignal | undefined;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: unknown) => void;
}

/** The memory for the queues in which one account waits. */
const queueBytesMax = 16 * 2 ** 20;
/** What a key costs beyond its length. */
const entryBytes = 128;

/** The queues in which the calls of one account wait. A queue is followed only while a call waits in it. */
export class WaitQueues {
  readonly reader: QueueReader;
  readonly #queues = new Map<string, WaitQueue>();
  readonly #memory = { bytes: 0 };

  constructor(reader: QueueReader) {
    this.reader = reader;
  }

  /** Waits until no key with the prefix is older than the ticket, which this member has already applied. */
  wait(prefix: string, ticket: Place, signal: AbortSignal | undefined): Promise<Outcome> {
    let queue = this.#queues.get(prefix);
    queue ??= new WaitQueue(this.reader, prefixRange(prefix), this.#memory, () => this.#queues.delete(prefix));
    this.#queues.set(prefix, queue);
    return queue.wait(ticket, signal);
  }
}

/**
 * A copy of one queue's keys, kept current by one watch. etcd reads all keys again for each waiter. Here a change
 * touches only the waiters that it can affect, so a waiter costs the same in a queue of any length.
 */
class WaitQueue {
  /** The create revision of each key, oldest first. */
  readonly #keys = new Map<string, number>();
  /** By create revision. Calls with the same lease share a key. */
  readonly #waiters = new Map<number, Set<Waiter>>();
  readonly #memory: { bytes: number };
  readonly #idle = new AbortController();
  /** The revision of the copy, or 0 while it is loaded. */
  #revision = 0;

  constructor(reader: QueueReader, range: KeyRange, memory: { bytes: number }, onIdle: () => void) {
    this.#memory = memory;
    this.#idle.signal.addEventListener('abort', onIdle);
    void this.#follow(reader, range);
  }

  wait(ticket: Place, signal: AbortSignal | undefined): Promise<Outcome> {
    const { createRevision } = ticket;
    let unlisten: (() => void) | undefined;
    return new Promise<Outcome>((resolve, reject) => {
      const waiter: Waiter = { ...ticket, signal, resolve, reject };
      this.#waiters.set(createRevision, (this.#waiters.get(createRevision) ?? new Set<Waiter>()).add(waiter));
      if (signal?.aborted === false) unlisten = onceAborted(signal, () => this.#settle(createRevision, waiter));
      this.#settle(createRevision, waiter);
    }).finally(() => unlisten?.());
  }

  async #follow(reader: QueueReader, range: KeyRange): Promise<void> {
    const { signal } = this.#idle;
    try {
      // Repeats only if a compaction overtakes the watch.
      while (!signal.aborted) {
        await despiteCompaction(() => this.#load(reader, range));
        for (const createRevision of this.#waiters.keys()) this.#settle(createRevision);
        for await (const batches of reader.changes(range, this.#revision, signal))
          for (const batch of batches) this.#apply(batch);
      }
    } catch (error) {
      for (const waiters of this.#waiters.values()) for (const { reject } of waiters) reject(error);
      this.#idle.abort();
    } finally {
      this.#clear();
    }
  }

  async #load(reader: QueueReader, range: KeyRange): Promise<void> {
    this.#clear();
    const { revision } = await reader.scan(range, (entry) => this.#add(entry));
    const sorted = [...this.#keys].sort((a, b) => a[1] - b[1]);
    this.#keys.clear();
    for (const [key, createRevision] of sorted) this.#keys.set(key, createRevision);
    this.#revision = revision;
  }

  #apply({ revision, events }: RawBatch): void {
    const affected = new Set<number>();
    for (const event of events) {
      affected.add(event.type === 'delete' ? this.#remove(event.key) : event.entry.createRevision);
      if (event.type === 'put' && !this.#keys.has(event.entry.key)) this.#add(event.entry);
    }
    this.#revision = revision;
    for (const createRevision of affected.add(this.#oldest())) this.#settle(createRevision);
  }

  /** Ends the waits of a create revision that can end. */
  #settle(createRevision: number, only?: Waiter): void {
    const waiters = this.#waiters.get(createRevision);
    if (waiters === undefined) return;
    const first = this.#oldest() === createRevision;
    for (const waiter of only === undefined ? waiters : [only]) {
      // An older copy could show a key as waiting that has already won on another member.
      if (this.#revision < waiter.modRevision) continue;
      const exists = this.#keys.get(waiter.key) === createRevision;
      if (exists && !first && waiter.signal?.aborted !== true) continue;
      waiters.delete(waiter);
      waiter.resolve({ state: exists ? (first ? 'first' : 'canceled') : 'deleted', revision: this.#revision });
    }
    if (waiters.size === 0) this.#waiters.delete(createRevision);
    if (this.#waiters.size === 0) this.#idle.abort();
  }

  #oldest(): number {
    return this.#keys.values().next().value ?? 0;
  }

  #add({ key, createRevision }: Ticket): void {
    if (this.#memory.bytes + key.length + entryBytes > queueBytesMax) {
      const text = `the locks and elections that this account waits for have over ${queueBytesMax} bytes of keys`;
      throw gatewayError('ResourceExhausted', `${text} (limit queueBytes)`);
    }
    this.#memory.bytes += key.length + entryBytes;
    this.#keys.set(key, createRevision);
  }

  /** @returns the key's create revision */
  #remove(key: string): number {
    const createRevision = this.#keys.get(key) ?? 0;
    if (this.#keys.delete(key)) this.#memory.bytes -= key.length + entryBytes;
    return createRevision;
  }

  #clear(): void {
    this.#revision = 0;
    for (const key of this.#keys.keys()) this.#remove(key);
  }
}
