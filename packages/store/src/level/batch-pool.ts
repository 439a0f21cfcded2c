import type { ChainedBatch } from 'classic-level';
import type { Level } from './classic-page.js';

export type LevelBatch = ChainedBatch<Level, string, Uint8Array>;

/**
 * Gives each batch the native buffer of the last written one.
 *
 * classic-level frees that buffer only in a full garbage collection, and V8 does not know its size. Receiving a
 * snapshot causes few such collections, so its written batches would add up to more than the memory budget.
 */
export class BatchPool {
  readonly #level: Level;
  /** Weak, so that an idle store keeps no buffer. */
  #spare: WeakRef<LevelBatch> | undefined;

  constructor(level: Level) {
    this.#level = level;
  }

  /** @returns an empty batch */
  acquire(): LevelBatch {
    const batch = this.#level.batch();
    const spare = this.#spare?.deref();
    this.#spare = undefined;
    // A written batch is closed for good. In classic-level 3.0.0, this property holds its native part.
    const native = Object.getOwnPropertySymbols(batch).find(({ description }) => description === 'context');
    if (spare === undefined || native === undefined) return batch;
    Reflect.set(batch, native, Reflect.get(spare, native));
    return batch.clear();
  }

  /** Call this once, after the write has succeeded. Until then, LevelDB or a retry may read the buffer. */
  release(batch: LevelBatch): void {
    this.#spare = new WeakRef(batch);
  }
}
