import { completion } from '../completion.js';
import type { OrderedBatch, OrderedStore } from './ordered-store.js';

/** Bytes of records in one batch, by default. */
const defaultBatchBytes = 4 * 1024 * 1024;

/**
 * Writes more data than fits in one batch. Each batch is synced before the next is written, so a crash leaves a prefix
 * of them.
 */
export class SyncedBatches {
  readonly #store: OrderedStore;
  readonly #batchBytes: number;
  #batch: OrderedBatch | undefined;
  #bytes = 0;

  constructor(store: OrderedStore, batchBytes = defaultBatchBytes) {
    this.#batchBytes = batchBytes;
    this.#store = store;
  }

  /** @throws CoterieError ERR_STORAGE */
  put(key: string, value: Uint8Array): Promise<void> {
    this.#begun().put(key, value);
    return this.#counted(key.length + value.length);
  }

  /** @throws CoterieError ERR_STORAGE */
  delete(key: string): Promise<void> {
    this.#begun().delete(key);
    return this.#counted(key.length);
  }

  /** All that was put is durable when it resolves. @throws CoterieError ERR_STORAGE */
  async flush(): Promise<void> {
    const batch = this.#batch;
    if (batch === undefined) return;
    this.#batch = undefined;
    this.#bytes = 0;
    await completion<undefined>((done) => batch.write({ sync: true }, done));
  }

  #begun(): OrderedBatch {
    return (this.#batch ??= this.#store.batch());
  }

  async #counted(bytes: number): Promise<void> {
    this.#bytes += bytes;
    if (this.#bytes >= this.#batchBytes) await this.flush();
  }

  /** Discards what is not flushed. */
  discard(): void {
    this.#batch?.discard();
    this.#batch = undefined;
    this.#bytes = 0;
  }
}
