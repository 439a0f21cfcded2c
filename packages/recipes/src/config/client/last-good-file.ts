import { retryWhileBusy, syncFile } from '@coterie/system';
import { mkdir, open, readFile, rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { threadId } from 'node:worker_threads';
import { report } from '../../kernel/report.js';
import type { Context } from '../context.js';
import { select, type ConfigTarget } from '../gray/rules.js';
import { configLimits } from '../limits.js';
import { damaged, decodeRecord, decodeRelease, encodeRecord, type StoredRelease } from '../storage/records.js';
import { sha256 } from '../values.js';
import type { Choice } from './live-state.js';

/** The file holds each stored release as a JSON string, which at most doubles its size. */
const fileBytesMax = 3 * configLimits.releaseBytes * (configLimits.grays + 1);
let temporaryFiles = 0;

interface Saved {
  /** The writer's own release. Files that were written up to 0.5.0 have only this. */
  readonly release: string;
  /** Present during a gray release, because the clients that share a file may then need different releases. */
  readonly choices?: readonly Choice[] | undefined;
}

type FileRecord = Saved & { namespace: string; checksum: string; choicesChecksum?: string | undefined };

/** In the file, the text of a choice that equals `release`. */
const sameRelease = '';

/** The last release that a client used, on its local disk. Secrets stay encrypted. Failures are logged, not thrown. */
export class LastGoodFile {
  readonly #context: Context;
  readonly #path: string;
  /** `null` until the first `save()`. */
  #wanted: Saved | undefined | null = null;
  #written: Saved | undefined | null = null;
  #writing: Promise<void> = Promise.resolve();

  constructor(context: Context, path: string) {
    this.#context = context;
    this.#path = resolve(path);
  }

  /** This client's release; undefined if it has none, or the file is missing, damaged or from another namespace. */
  async read(target: ConfigTarget): Promise<StoredRelease | undefined> {
    const { name, logger } = this.#context;
    const path = this.#path;
    try {
      const stats = await stat(path);
      if (!stats.isFile() || stats.size > fileBytesMax) throw damaged(path, 'is not a last-good file');
      const { namespace, checksum, release, choices, choicesChecksum } = decodeRecord<FileRecord>(
        path,
        (await readFile(path, 'utf8')).trim(),
        (fields) => typeof fields.release === 'string',
      );
      if (namespace !== name) throw damaged(path, `belongs to the namespace '${namespace}'`);
      if (checksum !== sha256(release) || choicesChecksum !== (choices && sha256(JSON.stringify(choices))))
        throw damaged(path, 'does not match its checksum');
      const { text = sameRelease } = select(choices ?? [], target).gray ?? {};
      return text === null ? undefined : decodeRelease(path, text === sameRelease ? release : text);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
        logger.warn({ namespace: name, error: String(error) }, 'ignoring the last-good file');
      return undefined;
    }
  }

  /**
   * Writes in the background. Releases that arrive during a write are reduced to the newest.
   *
   * @param saved undefined deletes the file
   */
  save(saved: Saved | undefined): void {
    if (isDeepStrictEqual(saved, this.#wanted)) return;
    this.#wanted = saved;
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
  async #write({ release, choices: all }: Saved): Promise<void> {
    const choices = all?.map((choice) => (choice.text === release ? { ...choice, text: sameRelease } : choice));
    const checksums = { checksum: sha256(release), choicesChecksum: choices && sha256(JSON.stringify(choices)) };
    const temporary = `${this.#path}.${process.pid}-${threadId}-${++temporaryFiles}.tmp`;
    await mkdir(dirname(this.#path), { recursive: true });
    try {
      // A crashed process with the same pid may have left this name behind.
      await rm(temporary, { force: true });
      const file = await open(temporary, 'wx', 0o600);
      try {
        await file.writeFile(`${encodeRecord({ namespace: this.#context.name, ...checksums, release, choices })}\n`);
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
