import { CoterieError } from '@coterie/errors';
import type { Defer } from '../completion.js';
import type { DiskImage } from '../images/disk-image.js';
import type { Layers } from '../memory/layers.js';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';

type Records = readonly (KeyRecord | undefined)[];

interface Waiting {
  readonly key: BinaryKey;
  readonly resolve: (record: KeyRecord | undefined) => void;
  readonly reject: (error: Error) => void;
}

/** Keys per disk read. Bounds how long one read occupies a thread of the shared pool. */
const readKeys = 256;

/** Reads keys from an image in one trip through the thread pool, and caches the records that are still the newest. */
export async function readAndCache(layers: Layers, image: DiskImage, keys: readonly BinaryKey[]): Promise<Records> {
  const records = await image.getMany(keys);
  keys.forEach((key, at) => layers.admit(image, key, records[at]));
  return records;
}

/**
 * Batches the application's single-key reads of one event-loop iteration. Unlike `Prefetch`, which reads for apply, it
 * limits the number of pending reads and reports errors per key.
 */
export class PointReads {
  readonly #queued = new Map<DiskImage, Waiting[]>();
  readonly #layers: Layers;
  readonly #limit: number;
  readonly #defer: Defer;
  #pending = 0;

  constructor(layers: Layers, limit: number, defer: Defer) {
    this.#layers = layers;
    this.#limit = limit;
    this.#defer = defer;
  }

  /** @throws CoterieError ERR_CORRUPT, ERR_STORAGE, ERR_OVERLOADED */
  read(image: DiskImage, key: BinaryKey): Promise<KeyRecord | undefined> {
    if (this.#pending >= this.#limit) {
      const message = `too many reads are waiting for the disk: ${this.#pending}`;
      return Promise.reject(new CoterieError('ERR_OVERLOADED', { message }));
    }
    this.#pending++;
    return new Promise((resolve, reject) => {
      if (this.#queued.size === 0) {
        this.#defer(() => this.#flush());
      }
      const waiting = this.#queued.get(image);
      if (waiting !== undefined) {
        waiting.push({ key, resolve, reject });
        return;
      }
      image.hold();
      this.#queued.set(image, [{ key, resolve, reject }]);
    });
  }

  #flush(): void {
    for (const [image, waiting] of this.#queued) {
      for (let at = 0; at < waiting.length; at += readKeys) void this.#send(image, waiting.slice(at, at + readKeys));
      image.release();
    }
    this.#queued.clear();
  }

  async #send(image: DiskImage, group: readonly Waiting[]): Promise<void> {
    const keys = group.map(({ key }) => key);
    // Held until any retries have begun.
    image.hold();
    try {
      const records = await readAndCache(this.#layers, image, keys);
      group.forEach(({ resolve }, at) => resolve(records[at]));
    } catch (error) {
      if (group.length > 1) {
        // One damaged record must not fail the other reads, so each key is retried alone.
        for (const one of group) void this.#send(image, [one]);
        return;
      }
      group[0]!.reject(error as Error);
    } finally {
      image.release();
    }
    this.#pending -= group.length;
  }
}
