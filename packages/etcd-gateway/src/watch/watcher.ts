import type { EngineStream, RawBatch } from '@coterie/kv';
import type { Allowance } from '../budget/budget.js';
import type { Int64, WatchCreateRequest } from '../wire/messages.js';
import { etcdError } from '../wire/status.js';
import { batchBytes, groupsOf, type EventGroup } from './watch-responses.js';

export interface WatcherParts {
  /** The id that the client knows. */
  readonly id: Int64;
  readonly engineId: number;
  readonly fromRevision: number;
  readonly request: Pick<WatchCreateRequest, 'progress_notify'>;
  readonly memory: Allowance;
  /** What the watch holds while it is idle. */
  readonly heldBytes: number;
  /** True if the client filters out both puts and deletes. */
  readonly muted: boolean;
  readonly batches: EngineStream<RawBatch>;
  readonly send: (group: EventGroup) => Promise<void>;
}

/** Makes a watcher pause at its next progress batch. */
export interface Pause {
  /** Resolves when every earlier event is sent, or the watch has ended. */
  readonly reached: Promise<void>;
  readonly resume: () => void;
}

/** Forwards the events of one watch, at the pace of the connection. */
export class Watcher {
  readonly parts: WatcherParts;
  /** Whether no event was sent since the stream last reset this flag. */
  quiet = true;
  #closed = false;
  #pause: { readonly reach: () => void; readonly resumed: Promise<void> } | undefined;

  constructor(parts: WatcherParts) {
    this.parts = parts;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Resolves after `close`. @param first the batches that were read when the watch opened */
  async run(first: readonly RawBatch[]): Promise<void> {
    // An idle watch must not keep its last batches in a variable.
    let more = await this.#deliver(first);
    while (more && !this.#closed) more = await this.parts.batches.next().then((batches) => this.#deliver(batches));
    // The replica is gone. After this error, clients resume their watches on another member.
    if (!this.#closed) throw etcdError('stopped');
  }

  pauseAtProgress(): Pause {
    let [reach, resume] = [(): void => undefined, (): void => undefined];
    const reached = new Promise<void>((resolve) => (reach = resolve));
    this.#pause = { reach, resumed: new Promise<void>((resolve) => (resume = resolve)) };
    return { reached, resume };
  }

  close(): void {
    this.#closed = true;
    this.#pause?.reach();
    this.parts.batches.close();
  }

  /** @returns false at the end of the engine's stream */
  async #deliver(batches: readonly RawBatch[] | undefined): Promise<boolean> {
    if (batches === undefined || this.#closed) return false;
    const progressAt = batches.findIndex(({ kind }) => kind === 'progress');
    if (progressAt >= 0) {
      await this.#forward(batches.slice(0, progressAt));
      const pause = this.#pause;
      pause?.reach();
      await pause?.resumed;
    }
    await this.#forward(progressAt < 0 ? batches : batches.slice(progressAt + 1));
    return true;
  }

  async #forward(batches: readonly RawBatch[]): Promise<void> {
    const { muted, memory, send } = this.parts;
    if (muted) return;
    const changes = batches.filter(({ kind }) => kind === 'change');
    await memory.pin(changes, heapBytesOf, async () => {
      for (const group of groupsOf(changes)) {
        if (this.#closed) return;
        this.quiet = false;
        await send(group);
      }
    });
  }
}

export function heapBytesOf(batch: RawBatch): number {
  return batchBytes(batch) + batch.events.length * 256;
}
