import type { EngineStream, RawBatch } from '@coterie/kv';
import type { Int64, WatchCreateRequest } from '../wire/messages.js';
import { etcdError } from '../wire/status.js';
import { fragmentsOf, groupsOf } from './watch-responses.js';

export interface WatcherParts {
  /** The id that the client knows. */
  readonly id: Int64;
  readonly engineId: number;
  readonly fromRevision: number;
  readonly request: Pick<WatchCreateRequest, 'fragment' | 'progress_notify'>;
  /** True if the client filters out both puts and deletes. */
  readonly muted: boolean;
  readonly batches: EngineStream<RawBatch>;
  /** Sends responses with this header revision. */
  readonly send: (revision: number, responses: readonly object[]) => Promise<void>;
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
    let batches: readonly RawBatch[] | undefined = first;
    for (; batches !== undefined && !this.#closed; batches = await this.parts.batches.next()) {
      const progressAt = batches.findIndex(({ kind }) => kind === 'progress');
      if (progressAt >= 0) {
        await this.#forward(batches.slice(0, progressAt));
        const pause = this.#pause;
        pause?.reach();
        await pause?.resumed;
      }
      await this.#forward(progressAt < 0 ? batches : batches.slice(progressAt + 1));
    }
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

  async #forward(batches: readonly RawBatch[]): Promise<void> {
    const { muted, request, send } = this.parts;
    if (muted) return;
    for (const group of groupsOf(batches.filter(({ kind }) => kind === 'change'))) {
      if (this.#closed) return;
      this.quiet = false;
      await send(group.revision, fragmentsOf(group, request.fragment));
    }
  }
}
