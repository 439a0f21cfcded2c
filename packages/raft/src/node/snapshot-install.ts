import type { SnapshotMeta } from '../core/messages.js';

interface Pending {
  readonly seq: number;
  readonly meta: SnapshotMeta;
  readonly settle: (installed: boolean) => void;
}

/**
 * The received snapshot that waits for its mark in the log.
 *
 * The order matters (etcd issue 10219): the snapshot's data becomes durable, then its mark, then it is installed, and
 * only then are later entries applied.
 */
export class SnapshotInstall {
  #asked: ((installed: boolean) => void) | undefined;
  #pending: Pending | undefined;

  /** Registers the callback for the next snapshot that is offered to the core. */
  ask(settle: (installed: boolean) => void): void {
    this.#asked = settle;
  }

  /** The core refused the snapshot. */
  refused(): void {
    const asked = this.#asked;
    this.#asked = undefined;
    asked?.(false);
  }

  /** The core accepted the snapshot, and batch `seq` has its mark. */
  marked(seq: number, meta: SnapshotMeta): void {
    this.#pending = { seq, meta, settle: this.#asked ?? (() => undefined) };
    this.#asked = undefined;
  }

  /** @returns the snapshot whose mark was in this batch, which is durable now */
  take(seq: number): Pending | undefined {
    if (this.#pending?.seq !== seq) return undefined;
    const pending = this.#pending;
    this.#pending = undefined;
    return pending;
  }

  stop(): void {
    this.refused();
    this.#pending?.settle(false);
    this.#pending = undefined;
  }
}
