import { systemRandom } from '@coterie/system';
import { createHash } from 'node:crypto';
import fs, { type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DiskQueue } from './disk-queue.js';

const readBytes = 64 * 1024;

/**
 * Holds a backup between the store and the destination, so that a slow upload keeps no view of the store open.
 *
 * Its name is deleted before the first write. The operating system then frees it however the process ends.
 */
export class TemporaryFile {
  bytes = 0;
  readonly #hash = createHash('sha256');
  readonly #queue: DiskQueue;
  #file: FileHandle | undefined;

  constructor(queue: DiskQueue) {
    this.#queue = queue;
  }

  async write(chunks: AsyncIterable<Uint8Array>, progress: () => void, signal: AbortSignal): Promise<void> {
    const file = await this.#queue(async () => (this.#file = await openUnnamed()), signal);
    for await (const chunk of chunks) {
      await this.#queue(() => file.writeFile(chunk), signal);
      this.#hash.update(chunk);
      this.bytes += chunk.length;
      progress();
    }
  }

  async *read(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < this.bytes;) {
      const into = Buffer.allocUnsafe(readBytes);
      const { buffer, bytesRead } = await this.#queue(() => this.#file!.read(into, 0, readBytes, at), signal);
      if (bytesRead === 0) return;
      at += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  }

  /** Passes on a copy of the content. One that differs fails before its last byte, so no upload of it completes. */
  async *checked(copy: AsyncIterable<Uint8Array>, progress: () => void): AsyncGenerator<Uint8Array> {
    const hash = createHash('sha256');
    let held: Uint8Array | undefined;
    for await (const chunk of copy) {
      if (held !== undefined) yield held;
      hash.update((held = chunk));
      progress();
    }
    if (!hash.digest().equals(this.#hash.copy().digest())) throw new Error('the bytes differ from those written');
    yield held!;
  }

  /** Does not wait, because a disk that hangs must not keep the next run from starting. */
  [Symbol.dispose](): void {
    this.#queue(async () => this.#file?.close()).catch(() => undefined);
  }
}

async function openUnnamed(): Promise<FileHandle> {
  const own = `coterie-upload-${process.pid}-${systemRandom.nextInt(2 ** 30)}`;
  const file = await fs.open(join(tmpdir(), own), 'wx+', 0o600);
  // A process that died here has left an empty file. No process needs such a name, so all of them can go.
  for (const name of await fs.readdir(tmpdir()).catch(() => [own])) {
    if (/^coterie-upload-\d+-\d+$/.test(name)) await fs.unlink(join(tmpdir(), name)).catch(() => undefined);
  }
  return file;
}
