import { CoterieError } from '@coterie/errors';
import { decodeCommand, returnsEntries, type WriteResult } from '@coterie/kv/commands';
import { onceAborted } from '@coterie/kv';
import type { SessionReplica } from './replica.js';
import { withOutcome } from './write-errors.js';

/** A caller that waits for the outcome of a write. It settles once, and ignores later results. */
export class Call {
  readonly deadline: number;
  /** The deadline is suspended while another write has settled within this many ms. */
  stallTimeoutMs = -Infinity;
  readonly #unlisten: (() => void) | undefined;
  readonly #resolve: (result: WriteResult) => void;
  readonly #reject: (error: unknown) => void;

  /** @param abandon called when the signal fires */
  constructor(
    resolve: (result: WriteResult) => void,
    reject: (error: unknown) => void,
    deadline: number,
    signal: AbortSignal | undefined,
    abandon: (() => void) | undefined,
  ) {
    this.#resolve = resolve;
    this.#reject = reject;
    this.deadline = deadline;
    if (signal !== undefined && abandon !== undefined) this.#unlisten = onceAborted(signal, abandon);
  }

  resolve(result: WriteResult): void {
    this.#unlisten?.();
    this.#resolve(result);
  }

  reject(error: unknown): void {
    this.#unlisten?.();
    this.#reject(error);
  }

  /** Resolves with a result from the session table. That table stores no entries, so they are read from history. */
  resolveFromHistory(replica: Pick<SessionReplica, 'recall'>, command: Uint8Array, kept: WriteResult): void {
    const decoded = decodeCommand(command);
    if (decoded.kind !== 'write' || !returnsEntries(decoded.request)) {
      this.resolve(kept);
      return;
    }
    replica.recall(decoded.request, kept).then(
      (result) => this.resolve(result),
      (error: unknown) => this.reject(error instanceof CoterieError ? withOutcome(error, 'applied') : error),
    );
  }
}
