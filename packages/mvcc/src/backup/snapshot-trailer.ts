import { createHash } from 'node:crypto';

/** etcdctl accepts a snapshot only if its size is a multiple of this, plus a SHA-256. */
const sectorBytes = 512;
export const trailerBytesMax = sectorBytes - 1 + 32;

/** Computes what follows a backup in a file from `etcdctl snapshot save`. */
export class SnapshotTrailer {
  readonly #hash = createHash('sha256');
  #bytes = 0;

  /** Adds the next bytes of the backup. */
  add(bytes: Uint8Array): void {
    this.#hash.update(bytes);
    this.#bytes += bytes.length;
  }

  /** Zeros up to a multiple of 512 bytes, and the SHA-256 of the backup and those zeros. Call it once. */
  finish(): { readonly padding: Uint8Array; readonly digest: Uint8Array } {
    const padding = Buffer.alloc((sectorBytes - (this.#bytes % sectorBytes)) % sectorBytes);
    return { padding, digest: this.#hash.update(padding).digest() };
  }
}
