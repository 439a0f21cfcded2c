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

  /** @returns whether it had one */
  release(): boolean {
    if (this.#file === undefined) return false;
    closeSync(this.#file);
    this.#file = undefined;
    return true;
  }
}
