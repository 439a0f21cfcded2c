import { retryWhileBusy, syncFile } from '@coterie/system';
import { mkdir, open, readFile, rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { threadId } from 'node:worker_threads';
import { report } from '../../kernel/report.js';
import type { Context } from '../context.js';
import { configLimits } from '../limits.js';
import { damaged, decodeRecord, decodeRelease, encodeRecord, type StoredRelease } from '../storage/records.js';
import { sha256 } from '../values.js';

/** The file holds the stored release as a JSON string, which at most doubles its size. */
const fileBytesMax = 3 * configLimits.releaseBytes;
let temporaryFiles = 0;

/** The last release that a client used, on its local disk. Secrets stay encrypted. Failures are logged, not thrown. */
export class LastGoodFile {
  readonly #context: Context;
  readonly #path: string;
  /** `null` until the first `save()`. */
  #wanted: StoredRelease | undefined | null = null;
  #written: StoredRelease | undefined | null = null;
  #writing: Promise<void> = Promise.resolve();

  constructor(context: Context, path: string) {
    this.#context = context;
    this.#path = resolve(path);
  }

  /** The release in the file; undefined if the file is missing, damaged or from another namespace. */
  async read(): Promise<StoredRelease | undefined> {
    const { name, logger } = this.#context;
    const path = this.#path;
    try {
      const stats = await stat(path);
      if (!stats.isFile() || stats.size > fileBytesMax) throw damaged(path, 'is not a last-good file');
      const { namespace, checksum, release } = decodeRecord<{ namespace: string; checksum: string; release: string }>(
        path,
        (await readFile(path, 'utf8')).trim(),
        (fields) => typeof fields.release === 'string',
      );
      if (namespace !== name) throw damaged(path, `belongs to the namespace '${namespace}'`);
      if (checksum !== sha256(release)) throw damaged(path, 'does not match its checksum');
      return decodeRelease(path, release);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
        logger.warn({ namespace: name, error: String(error) }, 'ignoring the last-good file');
      return undefined;
    }
  }

  /**
   * Writes in the background. Releases that arrive during a write are reduced to the newest.
   *
   * @param release undefined deletes the file
   */
  save(release: StoredRelease | undefined): void {
    if (release === this.#wanted) return;
    this.#wanted = release;
    this.#writing = this.#writing.then(async () => {
      const wanted = this.#wanted;
      if (wanted === this.#written) return;
      this.#written = wanted;
      await (wanted ? this.#write(wanted) : retryWhileBusy(() => rm(this.#path, { force: true }))).catch(
        (error: unknown) => report(this.#context.logger, `cannot write the last-good file '${this.#path}'`, error),
      );
    });
  }

  /** Resolves when all writes so far have ended. */
  flushed(): Promise<void> {
    return this.#writing;
  }

  /** Syncs a temporary file and renames it, so that a crash leaves either the old release or the new one. */
  async #write({ text }: StoredRelease): Promise<void> {
    const temporary = `${this.#path}.${process.pid}-${threadId}-${++temporaryFiles}.tmp`;
    await mkdir(dirname(this.#path), { recursive: true });
    try {
      // A crashed process with the same pid may have left this name behind.
      await rm(temporary, { force: true });
      const file = await open(temporary, 'wx', 0o600);
      try {
        await file.writeFile(
          `${encodeRecord({ namespace: this.#context.name, checksum: sha256(text), release: text })}\n`,
        );
        await syncFile(file);
      } finally {
        await file.close();
      }
      await retryWhileBusy(() => rename(temporary, this.#path));
    } catch (error) {
      await rm(temporary, { force: true });
      throw error;
    }
  }
}
