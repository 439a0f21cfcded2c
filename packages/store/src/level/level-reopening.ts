import { CoterieError } from '@coterie/errors';
import { pause, retryWhileBusy } from '@coterie/system';
import { readdir, stat } from 'node:fs/promises';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import { levelError } from './classic-error.js';
import type { Level } from './classic-page.js';
import { checkLevelFiles } from './files/check-level-files.js';
import { corruptLevel } from './files/level-numbers.js';

/**
 * Bounds LevelDB's `MANIFEST` and `LOG`, which grow with every compaction and start anew only when it is opened. The
 * next start would otherwise need time and memory for every table that the store ever had.
 *
 * Apply pauses meanwhile, and each disk call takes an event-loop iteration, so there must be none per table.
 *
 * classic-level protects a handle from garbage collection only until its first close. After that, the store's reference
 * keeps it alive.
 */
export class LevelReopening {
  /** Set while reads must wait. It never rejects. */
  unavailable: Promise<void> | undefined;
  /** @see OrderedStore.reopenSteps */
  steps = 0;
  readonly #level: Level;
  readonly #fence: SnapshotFence;
  readonly #directory: string;
  readonly #open: () => Promise<void>;
  /** A new MANIFEST lists the live tables, which takes megabytes if the keys are long. */
  #initialBytes = 0;

  constructor(level: Level, fence: SnapshotFence, directory: string, open: () => Promise<void>) {
    this.#level = level;
    this.#fence = fence;
    this.#directory = directory;
    this.#open = open;
  }

  /** Starts a read at once if LevelDB is open, and otherwise when it is again. */
  whenOpen<T>(read: () => Promise<T>): Promise<T> {
    return this.unavailable === undefined ? read() : this.unavailable.then(read);
  }

  /** @see OrderedStore.trimJournals */
  async reopenBeyond(growthBytes: number, hasSpace: () => Promise<boolean>): Promise<void> {
    if ((await this.#journalBytes()) <= this.#initialBytes + growthBytes || !(await hasSpace())) return;
    await this.#fence.writing(async () => {
      // Opening then has next to no log to replay, which keeps the pause short.
      await this.#level.compactRange('\0', '\0');
      const reopened = this.#reopen();
      // The caller reports a failure before the waiting reads report a closed database.
      this.unavailable = reopened.catch(() => pause(1)).finally(() => (this.unavailable = undefined));
      await reopened;
    });
    this.#initialBytes = await this.#journalBytes();
  }

  async #reopen(): Promise<void> {
    try {
      // A flush hides its failure. A write reports one of the table, which closing would forget. If only the new log
      // could not be created, LevelDB records no error and keeps the old log, which is checked below.
      await this.#level.del(Buffer.of(0xff), { keyEncoding: 'buffer', sync: true });
      await this.#fence.readsEnded();
      await this.#level.close();
      this.steps++;
      // LevelDB would take a damaged MANIFEST for a shorter one, and delete the tables that it then lacks.
      const version = await retryWhileBusy(() => checkLevelFiles(this.#directory, 0));
      if (version === undefined) throw corruptLevel('they are gone');
      this.steps++;
      await this.#open();
    } catch (error) {
      throw error instanceof CoterieError ? error : levelError('cannot reopen the store', error, this.#directory);
    }
  }

  /** 0 if it is unknown, which only delays the reopening. */
  async #journalBytes(): Promise<number> {
    try {
      const names = (await readdir(this.#directory)).filter((name) => /^(MANIFEST-\d+|LOG)$/.test(name));
      const found = await Promise.all(names.map((name) => stat(`${this.#directory}/${name}`)));
      return found.reduce((sum, { size }) => sum + size, 0);
    } catch {
      return 0;
    }
  }
}
