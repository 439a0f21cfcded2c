import { invariant } from '@coterie/errors';

/**
 * Orders the writes of an ordered store so that **a write begins only when every live snapshot sees all earlier
 * writes**. Asynchronous gets and iterators count as snapshots, because classic-level takes one for each.
 *
 * LevelDB 1.20 can split two versions of a key between two tables and then return the older one (google/leveldb #320).
 * A compaction keeps two versions only if a live snapshot is older than the newer one (`DoCompactionWork`, rule A). A
 * write reaches a table only after a later write has switched the memtable (`MakeRoomForWrite`). So under this rule no
 * table holds a version that is newer than a live snapshot, and every compaction keeps one version of each key.
 *
 * Reads never wait. A write waits only for the reads that began before the previous write completed.
 */
export class SnapshotFence {
  readonly #queued: ((finished: () => void) => void)[] = [];
  #writing = false;
  #completedWrites = 0;
  /** Snapshots taken since the last write completed. */
  #fresh = 0;
  /** Snapshots that may not see the last write. */
  #stale = 0;
  #explicit = 0;
  #readsEnded: (() => void) | undefined;

  /**
   * @param checkInPlace throws if the store's directory was deleted or replaced. Any write can make LevelDB create and
   *   remove files by path, while it records them in its open MANIFEST. That would damage both directories.
   */
  constructor(readonly checkInPlace: () => void = () => undefined) {}

  /** Registers the snapshot of one read, before it is taken. @returns to be called once, after its release */
  read(): () => void {
    const takenAt = this.#completedWrites;
    this.#fresh++;
    return () => {
      if (takenAt === this.#completedWrites) this.#fresh--;
      else this.#stale--;
      if (this.#fresh === 0) this.#readsEnded?.();
      this.#advance();
    };
  }

  /** Registers a snapshot that a caller holds. @returns to be called once, when the caller releases it */
  explicit(): () => void {
    this.#explicit++;
    return () => {
      this.#explicit--;
    };
  }

  /** A batch would wait for as long as a caller holds its snapshot, so that is a programming error. */
  assertNoExplicit(): void {
    invariant(this.#explicit === 0, 'no snapshot is held when a batch is written', { snapshots: this.#explicit });
  }

  /** Runs writes one at a time, in order. A forced memtable flush is a write too. */
  write(run: (finished: () => void) => void): void {
    this.#queued.push(run);
    this.#advance();
  }

  /** As {@link write}, for a write that returns a promise. It fails if the directory is gone when it is due. */
  writing(run: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.write((finished) => {
        Promise.resolve().then(this.checkInPlace).then(run).finally(finished).then(resolve, reject);
      });
    });
  }

  /** Within a write, resolves when no snapshot is live. The caller must hold back new reads. */
  async readsEnded(): Promise<void> {
    if (this.#fresh > 0) await new Promise<void>((resolve) => (this.#readsEnded = resolve));
    this.#readsEnded = undefined;
  }

  /** Resolves when the writes that were given so far are done, even if the directory is gone. */
  async idle(): Promise<void> {
    if (this.#writing || this.#queued.length > 0) await this.writing(() => Promise.resolve()).catch(() => undefined);
  }

  #advance(): void {
    if (this.#writing || this.#stale > 0) return;
    const run = this.#queued.shift();
    if (run === undefined) return;
    this.#writing = true;
    run(() => {
      this.#writing = false;
      this.#completedWrites++;
      this.#stale += this.#fresh;
      this.#fresh = 0;
      this.#advance();
    });
  }
}
