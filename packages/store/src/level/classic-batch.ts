import type { FileHandle } from 'node:fs/promises';
import { syncFile } from '@coterie/system';
import type { OrderedBatch } from '../ordered/ordered-store.js';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import type { BatchPool, LevelBatch } from './batch-pool.js';
import { settle } from './classic-error.js';
import type { TableGuard } from './guard/table-guard.js';
import type { LevelReopening } from './level-reopening.js';
import type { LevelTables } from './level-tables.js';

/** An {@link OrderedBatch} on LevelDB. */
export class ClassicBatch implements OrderedBatch {
  readonly #batch: LevelBatch;
  #fault: Error | undefined;
  #bytes = 0;

  constructor(
    private readonly pool: BatchPool,
    private readonly fence: SnapshotFence,
    private readonly directoryHandle: FileHandle | undefined,
    private readonly tables: LevelTables,
    private readonly reopening: LevelReopening,
    private readonly guard: TableGuard,
  ) {
    this.#batch = pool.acquire();
  }

  put(key: string, value: Uint8Array): void {
    this.#bytes += key.length + value.length;
    this.#change(() => this.#batch.put(key, value));
  }

  delete(key: string): void {
    this.#change(() => this.#batch.del(key));
  }

  write(options: { readonly sync: boolean }, done: (error: Error | undefined) => void): void {
    this.fence.assertNoExplicit();
    settle(this.#write(options), 'cannot write', undefined, (error) => done(error));
  }

  async #write(options: { readonly sync: boolean }): Promise<void> {
    if (this.#fault !== undefined) throw this.#fault;
    // `write` works only once. In classic-level 3.0.0, the native batch keeps its contents, and belongs to the handle
    // across a reopening. So a retry needs no second copy of every batch.
    const again = (): Promise<void> =>
      (this.#batch as unknown as { _write(of: object): Promise<void> })._write(options);
    const recover = (error: unknown): Promise<void> => this.reopening.recover(error, again);
    await this.fence.writing(() => this.#batch.write(options).catch(recover));
    await this.guard.tables.backlog;
    this.tables.written(this.#bytes);
    if (options.sync) await syncFile(this.directoryHandle);
    this.pool.release(this.#batch);
  }

  discard(): void {
    this.#batch.close().catch(() => undefined);
  }

  /** Defers an error, such as a store that closed meanwhile, until `write` can report it. */
  #change(change: () => unknown): void {
    if (this.#fault !== undefined) return;
    try {
      change();
    } catch (error) {
      this.#fault = error as Error;
    }
  }
}
