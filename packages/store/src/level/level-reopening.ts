import { CoterieError } from '@coterie/errors';
import { lacksDescriptor, pause, retryWhileBusy } from '@coterie/system';
import { nodeBackgroundFiles } from '@coterie/wal';
import { readdir, stat } from 'node:fs/promises';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import type { Retry } from '../system-descriptor-wait.js';
import { levelError } from './classic-error.js';
import type { Level } from './classic-page.js';
import { checkLevelFiles, type CheckedFiles } from './files/check-level-files.js';
import { corruptLevel } from './files/level-numbers.js';

/** What opening needs beyond the descriptors that closing frees: the logs, a table and a compaction. */
const spareDescriptors = 8;

/**
 * Bounds LevelDB's `MANIFEST` and `LOG`, which grow with every compaction and start anew only when it is opened. The
 * next start would otherwise need time and memory for every table that the store ever had. Reopening also ends
 * LevelDB's refusal of writes after a flush or a compaction has found no file descriptor.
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
  /** @see OrderedStore.retryWith */
  retry: Retry = (act) => act();
  readonly #level: Level;
  readonly #fence: SnapshotFence;
  readonly #directory: string;
  readonly #open: (files: CheckedFiles) => Promise<void>;
  /** A new MANIFEST lists the live tables, which takes megabytes if the keys are long. */
  #initialBytes = 0;

  constructor(level: Level, fence: SnapshotFence, directory: string, open: (files: CheckedFiles) => Promise<void>) {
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
      this.#fence.checkInPlace();
      // A flush hides its failure. A write reports one of the table, which closing would forget. If only the new log
      // could not be created, LevelDB records no error and keeps the old log, which is checked and replayed.
      await this.#level.del(Buffer.of(0xff), { keyEncoding: 'buffer', sync: true }).catch((error: unknown) => {
        if (!lacksDescriptor(error)) throw levelError('cannot reopen the store', error);
      });
      await this.#pauseAndReopen();
    });
    this.#initialBytes = await this.#journalBytes();
  }

  /** Repeats a write that has failed for lack of a descriptor, within the same write of the fence. */
  async recover(error: unknown, write: () => Promise<void>): Promise<void> {
    if (!lacksDescriptor(error)) throw error;
    await this.retry(async () => {
      // LevelDB still serves reads, so it stays open until reopening is likely to succeed.
      if (!nodeBackgroundFiles.mayOpen!(spareDescriptors)) throw error;
      await this.#pauseAndReopen();
      this.#fence.checkInPlace();
      await write();
    });
  }

  #pauseAndReopen(): Promise<void> {
    const reopened = this.retry(() => this.#reopen());
    // The caller reports a failure before the waiting reads report a closed database.
    this.unavailable = reopened.catch(() => pause(1)).finally(() => (this.unavailable = undefined));
    return reopened;
  }

  async #reopen(): Promise<void> {
    try {
      await this.#fence.readsEnded();
      // Attempts that find no descriptor are not progress.
      if (this.#level.status === 'open') await this.#level.close().then(() => this.steps++);
      // LevelDB would take a damaged MANIFEST for a shorter one, and delete the tables that it then lacks.
      const version = await retryWhileBusy(() => checkLevelFiles(this.#directory, { readBytes: 0, checkedBytes: 0 }));
      if (version === undefined) throw corruptLevel('they are gone');
      this.steps++;
      await this.#open(version);
    } catch (error) {
      // The files of another directory must not be reported as damage to this one.
      this.#fence.checkInPlace();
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
