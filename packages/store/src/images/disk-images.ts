import { CoterieError, hasCode, InvariantError } from '@coterie/errors';
import { completion } from '../completion.js';
import type { OrderedKey, OrderedStore, OrderedStores } from '../ordered/ordered-store.js';
import { spillPath } from '../store-directory.js';
import { closedError } from '../store-errors.js';
import type { StoreCounters } from '../store-statistics.js';
import { DiskImage } from './disk-image.js';
import { Spill } from './spill.js';

export interface DiskImagesOptions {
  /** The directory `store-<n>`. */
  readonly directory: string;
  readonly store: OrderedStore;
  readonly ordered: OrderedStores;
  readonly limits?: { readonly writeBufferBytes: number };
  readonly counters: StoreCounters;
  /** Called when a read finds damage, in addition to the error that the reader gets. */
  readonly damaged: (error: Error) => void;
}

/** Why the disk cannot take more before-images, if so. @param spill undefined while there is none */
export type SpillShortage = (spill: OrderedStore | undefined) => Promise<string | undefined>;

/**
 * The images of one ordered store, and the before-images that keep the old ones readable.
 *
 * LevelDB's snapshots cannot do this: see `SnapshotFence`. The spill exists only while an old image is in use, so a
 * store without long readers pays nothing. A failure of the spill ends its readers, never the checkpoint.
 */
export class DiskImages {
  readonly #options: DiskImagesOptions;
  /** The images that are held, by number, with the reason why one can no longer be read. */
  readonly #held = new Map<number, Error | undefined>();
  #newest = 0;
  /** The newest image that a checkpoint has written over while it was held. */
  #label = 0;
  #spill: Spill | undefined;
  /** Opening, filling and removing the spill run one at a time. */
  #work: Promise<void> = Promise.resolve();
  #drained: (() => void) | undefined;

  constructor(options: DiskImagesOptions) {
    this.#options = options;
  }

  /** Makes a new image the current one, held once. From now on checkpoints preserve the previous one. */
  next(): DiskImage {
    const number = ++this.#newest;
    const { store, counters, damaged } = this.#options;
    this.#held.set(number, undefined);
    const spill = (): Spill | undefined => (number <= this.#label ? this.#spill : undefined);
    const lost = (): Error | undefined => this.#held.get(number);
    return new DiskImage({ store, number, spill, lost }, counters, () => this.#released(number), damaged);
  }

  /** Whether {@link preserve} has work to do. */
  get hasOld(): boolean {
    return this.#old().length > 0;
  }

  /** Keeps the current values of these keys for the old images. Must complete before the keys are written. */
  preserve(keys: readonly OrderedKey[], shortage: SpillShortage): Promise<void> {
    return this.#enqueue(async () => {
      try {
        const lack = await shortage(this.#spill?.store);
        if (lack === undefined) await this.#add(keys);
        else await this.#evict(this.#old(), lack);
      } catch (error) {
        if (error instanceof InvariantError) throw error;
        if (hasCode(error, 'ERR_CORRUPT')) this.#options.damaged(error);
        await this.#evict(this.#old(), (error as Error).message, error);
      }
    });
  }

  /** Frees the disk space of the spill, and ends the reads that depend on it. */
  reclaim(reason: string): Promise<void> {
    return this.#enqueue(() => this.#evict(this.#preserved(), reason));
  }

  /** Resolves when no image is held any more. */
  drained(): Promise<void> {
    return this.#held.size === 0 ? Promise.resolve() : new Promise((resolve) => (this.#drained = resolve));
  }

  close(): Promise<void> {
    return this.#enqueue(() => {
      for (const number of this.#preserved()) this.#held.set(number, closedError());
      return this.#removeSpill();
    });
  }

  async #add(keys: readonly OrderedKey[]): Promise<void> {
    if (!this.hasOld) return;
    const { directory, store, ordered, counters, limits } = this.#options;
    if (this.#spill === undefined) {
      // The removal of an earlier one may have failed.
      await ordered.destroy(spillPath(directory));
      this.#spill = new Spill(await ordered.open(spillPath(directory), limits?.writeBufferBytes));
    }
    this.#label = Math.max(this.#label, this.#old().at(-1) ?? 0);
    await this.#spill.add(store, keys, this.#label, (count) => (counters.diskWrites += count));
    await this.#spill.sweep(keys.length, this.#old());
    if (this.#preserved().length === 0) await this.#removeSpill();
  }

  #evict(images: readonly number[], reason: string, cause?: unknown): Promise<void> {
    const message = `the view has ended because the values it needs cannot be kept: ${reason}`;
    for (const number of images) this.#held.set(number, new CoterieError('ERR_OVERLOADED', { message, cause }));
    return this.#removeSpill();
  }

  #released(number: number): void {
    this.#held.delete(number);
    if (this.#held.size === 0) this.#drained?.();
    if (number > this.#label || this.#spill === undefined) return;
    this.#spill.released();
    void this.#enqueue(async () => {
      if (this.#preserved().length === 0) await this.#removeSpill();
    });
  }

  /** What cannot be removed now is removed before the next spill is opened, or at the next start. */
  async #removeSpill(): Promise<void> {
    const store = this.#spill?.store;
    if (store === undefined) return;
    this.#spill = undefined;
    try {
      await completion<undefined>((done) => store.close(done));
      await this.#options.ordered.destroy(spillPath(this.#options.directory));
    } catch {
      // No reader and no checkpoint depends on it.
    }
  }

  /** The readable images before the current one, ascending. */
  #old(): number[] {
    return [...this.#held].flatMap(([number, lost]) => (number < this.#newest && lost === undefined ? [number] : []));
  }

  #preserved(): number[] {
    return this.#old().filter((number) => number <= this.#label);
  }

  #enqueue(step: () => Promise<void>): Promise<void> {
    const running = this.#work.then(step);
    this.#work = running.catch(() => undefined);
    return running;
  }
}
