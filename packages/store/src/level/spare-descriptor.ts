import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';

/** A file descriptor in reserve for a synchronous read, which cannot wait. LevelDB maps a table and closes it again. */
export class SpareDescriptor {
  #file: number | undefined;

  reserve(): void {
    try {
      this.#file ??= openSync(devNull, 'r');
    } catch {
      // The next read tries again.
    }
  }

  release(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }
}
