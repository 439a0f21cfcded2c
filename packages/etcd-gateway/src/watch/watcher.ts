import type { EngineStream, RawBatch } from '@coterie/kv';
import type { Allowance } from '../budget/budget.js';
import type { Int64 } from '../wire/messages.js';
import { etcdError } from '../wire/status.js';
import { batchBytes, groupsOf } from './watch-responses.js';

export interface WatcherParts {
  /** The id that the client knows. */
  readonly id: Int64;
  readonly fromRevision: number;
  readonly notifiesProgress: boolean;
  readonly memory: Allowance;
  /** What the watch holds while it is idle. */
  readonly heldBytes: number;
  /** True if the client filters out both puts and deletes. */
  readonly muted: boolean;
  readonly open: (engineId: number, fromRevision: number) => EngineStream<RawBatch>;
  readonly send: (group: readonly RawBatch[]) => Promise<void>;
}

/** Makes a watcher pause at its next progress batch. */
export interface Pause {
  /** Resolves to true when every earlier event is sent or the watch has ended, and to false if it has fallen behind. */
  readonly reached: Promise<boolean>;
  readonly resume: () => void;
}

/** Unique in the process, because several gateways may share an engine. */
let lastEngineId = 0;

/** Forwards the events of one watch, at the pace of the connection. */
export class Watcher {
  readonly parts: WatcherParts;
  /** Whether no event was sent since the stream last reset this flag. */
  quiet = true;
  engineId = ++lastEngineId;
  batches: EngineStream<RawBatch>;
  closed = false;
  /** Events that were dropped for lack of memory. The engine's watch is closed until they can be read again. */
  #dropped: { readonly revision: number; readonly bytes: number } | undefined;
  #pause: { readonly reach: (caughtUp: boolean) => void; readonly resumed: Promise<void> } | undefined;

  constructor(parts: WatcherParts) {
    this.parts = parts;
    this.batches = parts.open(this.engineId, parts.fromRevision);
  }

  /** Resolves after `close`. @param first the batches that were read when the watch opened */
  async run(first: readonly RawBatch[]): Promise<void> {
    // An idle watch must not keep its last batches in a variable.
    let more = await this.#deliver(first);
    while (more && !this.closed) more = await this.#next().then((batches) => this.#deliver(batches));
    // The replica is gone. After this error, clients resume their watches on another member.
    if (!this.closed) throw etcdError('stopped');
  }

  pauseAtProgress(): Pause {
    let reach!: (caughtUp: boolean) => void;
    let resume!: () => void;
    const reached = new Promise<boolean>((resolve) => (reach = resolve));
    if (this.#dropped !== undefined) reach(false);
    this.#pause = { reach, resumed: new Promise<void>((resolve) => (resume = resolve)) };
    return { reached, resume };
  }

  close(): void {
    this.closed = true;
    this.#pause?.reach(true);
    this.batches.close();
  }

  async #next(): Promise<readonly RawBatch[] | undefined> {
    if (this.#dropped === undefined) return this.batches.next();
    const { revision, bytes } = this.#dropped;
    let batches: readonly RawBatch[] | undefined;
    const readAgain = async (): Promise<void> => {
      this.#dropped = undefined;
      this.engineId = ++lastEngineId;
      this.batches = this.parts.open(this.engineId, revision);
      do batches = await this.batches.next();
      while (batches?.every(({ kind }) => kind === 'opened') === true);
    };
    await this.parts.memory.waitForEvents(bytes, () => this.closed, readAgain);
    return batches;
  }

  /** @returns false at the end of the engine's stream */
  async #deliver(batches: readonly RawBatch[] | undefined): Promise<boolean> {
    if (batches === undefined || this.closed) return false;
    const progressAt = batches.findIndex(({ kind }) => kind === 'progress');
    if (progressAt >= 0) {
      await this.#forward(batches.slice(0, progressAt));
      if (this.#dropped !== undefined) return true;
      const pause = this.#pause;
      pause?.reach(true);
      await pause?.resumed;
    }
    await this.#forward(progressAt < 0 ? batches : batches.slice(progressAt + 1));
    return true;
  }

  async #forward(batches: readonly RawBatch[]): Promise<void> {
    const { muted, memory, send } = this.parts;
    if (muted) return;
    const changes = batches.filter(({ kind }) => kind === 'change');
    const sent = memory.pinEvents(changes, heapBytesOf, async () => {
      for (const group of groupsOf(changes)) {
        if (this.closed) return;
        this.quiet = false;
        await send(group);
      }
    });
    if (sent !== undefined) return sent;
    this.#dropped = {
      revision: changes[0]!.revision,
      bytes: changes.reduce((sum, batch) => sum + heapBytesOf(batch), 0),
    };
    this.batches.close();
    this.#pause?.reach(false);
  }
}

export function heapBytesOf(batch: RawBatch): number {
  return batchBytes(batch) + batch.events.length * 256;
}
