import { readFile, writeFile } from 'node:fs/promises';
import { monotonicNow, pause } from '@coterie/system';
import type { Garbage } from '../ordered/ordered-store.js';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import type { Level } from './classic-page.js';
import { openTables } from './open-tables.js';
import { ReclaimPlan, type Span } from './reclaim-plan.js';

/** The pause after a step, as a multiple of its duration. A checkpoint's batches wait during steps. */
const restFactor = { sweeping: 1, otherwise: 4 } as const;
const restMsMax = 2_000;
/** How often a step is tried while the disk is short of space, or while another store has one running. */
const retryMs = { noSpace: 1_000, busy: 100 } as const;

/** A step blocks one of the four threads of Node's pool, so the stores of a process take turns. */
let busy = false;

const asBytes = { keyEncoding: 'buffer' } as const;

/** Compacts the ranges of a {@link ReclaimPlan} in the background, one bounded step at a time. */
export class Reclaimer {
  readonly plan = new ReclaimPlan();
  readonly #level: Level;
  readonly #fence: SnapshotFence;
  readonly #closing = new AbortController();
  /** The plan's file. It is only a hint, so it is not synced. LevelDB and older releases ignore it. */
  readonly #path: string;
  /** Its contents. Undefined until they are read. */
  #saved: string | undefined;
  #running: Promise<void> | undefined;

  constructor(level: Level, fence: SnapshotFence, directory: string, isNew: boolean) {
    this.#path = `${directory}/RECLAIM`;
    if (isNew) this.#saved = '';
    this.#level = level;
    this.#fence = fence;
  }

  /** @see OrderedStore.reclaim */
  start({ liveBytes, deleted, hasSpace }: Garbage): void {
    if (this.#closing.signal.aborted) return;
    this.plan.update(liveBytes, deleted);
    // A failed step loses nothing. LevelDB reports a lasting fault to the next checkpoint.
    this.#running ??= this.#run(hasSpace)
      .catch(() => undefined)
      .finally(() => (this.#running = undefined));
  }

  /** Waits for at most one step. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#running;
    await this.#save();
  }

  async #save(): Promise<void> {
    const text = this.plan.encode();
    if (this.#saved === undefined || text === this.#saved) return;
    try {
      this.#fence.checkInPlace();
      this.#saved = text;
      await writeFile(this.#path, text);
    } catch {
      this.#saved = '';
    }
  }

  async #run(hasSpace: Garbage['hasSpace']): Promise<void> {
    const { signal } = this.#closing;
    if (this.#saved === undefined)
      this.plan.restore((this.#saved = await readFile(this.#path, 'utf8').catch(() => '')));
    // A store that is closing still takes the first step, or short-lived processes would never take any.
    do {
      await this.#save();
      const span = this.plan.next(openTables(this.#level));
      if (span === undefined) return;
      let restMs: number = retryMs.busy;
      if (!(await hasSpace())) restMs = retryMs.noSpace;
      else if (!busy) {
        const startMs = monotonicNow();
        busy = true;
        await this.#compact(span).finally(() => (busy = false));
        this.plan.compacted(span);
        restMs = (monotonicNow() - startMs) * restFactor[this.plan.sweeping ? 'sweeping' : 'otherwise'];
      }
      await pause(Math.min(restMs, restMsMax), { signal, ref: false });
    } while (!signal.aborted);
  }

  /**
   * `compactRange` merges each level into the next, so it leaves a table alone that has none above it. A flushed
   * memtable can become such a table, with all its garbage. So this flushes first, and then puts a table above the
   * whole range, by deleting a key at each end that cannot exist. Each of the three is a write for the fence.
   *
   * The two deletes usually fall between tables, so the first merge may drop them (`IsBaseLevelForKey`). A deeper table
   * is then rewritten only if other keys above it overlap it. One that LevelDB moved down unmerged can keep its garbage
   * until then.
   */
  async #compact({ start, end }: Span): Promise<void> {
    const level = this.#level;
    const ends = [start, end].map((key) => Buffer.from(`${key}\0\xff`, 'latin1'));
    const deletes = ends.map((key) => ({ type: 'del', key }) as const);
    await this.#fence.writing(() => level.compactRange('\0', '\0'));
    await this.#fence.writing(() => level.batch<Buffer, never>(deletes, { ...asBytes, sync: true }));
    await this.#fence.writing(() => level.compactRange(Buffer.from(start, 'latin1'), ends[1]!, asBytes));
  }
}
