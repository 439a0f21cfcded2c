import { statSync } from 'node:fs';
import { CoterieError, hasCode } from '@coterie/errors';
import { clearInterval, inRootContext, lacksDescriptor, setInterval, TimeSlice } from '@coterie/system';
import { readError, systemErrorCode } from '@coterie/wal';
import type { CheckedFiles } from '../files/check-level-files.js';
import type { LevelManifest } from '../files/level-manifest.js';
import { SpareDescriptor } from '../spare-descriptor.js';
import { ManifestTail } from './manifest-tail.js';
import type { TableCopies } from './table-copies.js';
import { pinnedNumber, TableFile, type Blocks } from './table-file.js';
import type { TableMap } from './table-map.js';
import { TableRuns } from './table-runs.js';

/** How soon an idle store notices a compaction. */
const followMs = 1000;
/** Writes wait while consumed tables of this size are not verified, because their pins take disk space. */
const retiredBytesMax = 32 * 1024 * 1024;

const allBlocks: readonly Blocks[] = [{ first: 0, last: Infinity }];

/**
 * The tables that a read may depend on, and their pins.
 *
 * A compaction copies damage under new checksums. So a table that it has consumed is _retired_: it stays readable
 * through its pin, until all of it is found intact. A damaged one keeps its pin, and fails every later start.
 */
export class LiveTables {
  /** A verification needs a descriptor only during one synchronous call, so it can borrow the store's. */
  readonly spare = new SpareDescriptor();
  readonly #directory: string;
  readonly #copies: TableCopies;
  readonly #checkInPlace: () => void;
  readonly #live = new Map<number, TableFile>();
  readonly #retired = new Set<TableFile>();
  /** Verified tables whose pins could not be removed yet. */
  readonly #busy = new Set<TableFile>();
  #runs: TableRuns<TableFile> | undefined;
  #manifest: ManifestTail | undefined;
  #timer: NodeJS.Timeout | undefined;
  #sweeping: Promise<void> | undefined;
  /** Of a retired table. Nothing that the store has is reliable then. */
  #damage: Error | undefined;
  #closed = false;

  constructor(directory: string, copies: TableCopies, checkInPlace: () => void) {
    this.#directory = directory;
    this.#copies = copies;
    this.#checkInPlace = checkInPlace;
  }

  get runs(): TableRuns<TableFile> {
    return (this.#runs ??= new TableRuns(this.#live.values(), this.#retired));
  }

  /** Before LevelDB is opened, because it may compact at once. @throws CoterieError ERR_CORRUPT; a system error */
  async prepare({ names, tables }: CheckedFiles): Promise<void> {
    const pinned = new Set(names.flatMap((name) => pinnedNumber(name) ?? []));
    for (const number of pinned) {
      if (tables.has(number)) continue;
      const bytes = statSync(`${this.#directory}/pinned-${number}`).size;
      this.#retired.add(new TableFile(this.#directory, number, { level: 0, bytes, smallest: '', largest: '' }));
    }
    await this.#sweep();
    const added = Array.from(tables, ([number, table]) => new TableFile(this.#directory, number, table));
    await this.#forEach(added, (table) => {
      // In a copied directory, the old pin is a file of its own.
      if (pinned.has(table.number)) table.unpin();
      this.#add(table);
    });
  }

  /** Before each read or write, because either may start a compaction. @throws CoterieError */
  follow(): void {
    if (this.#damage !== undefined) throw this.#damage;
    if (this.#closed) return;
    this.#timer ??= inRootContext(() => setInterval(() => this.#tick(), followMs).unref());
    try {
      this.#advance();
    } catch (error) {
      // LevelDB cannot create a table without a descriptor either.
      if (lacksDescriptor(error)) return;
      this.#checkInPlace();
      throw error instanceof CoterieError ? error : readError('cannot read the MANIFEST', error);
    }
  }

  /** After LevelDB was opened again, which begins a new MANIFEST. */
  forgetManifest(): void {
    this.#manifest?.close();
    this.#manifest = undefined;
  }

  /** Set while a write must wait. It never rejects. */
  get backlog(): Promise<void> | undefined {
    let bytes = 0;
    for (const table of this.#retired) bytes += table.bytes;
    return bytes > retiredBytesMax ? this.#sweeping : undefined;
  }

  /** @returns undefined if the table is gone: it was verified meanwhile, or has no pin. @throws CoterieError */
  read<T>(table: TableFile, read: () => T): T | undefined {
    try {
      return this.#withDescriptor(read);
    } catch (cause) {
      if (systemErrorCode(cause) === 'ENOENT') return undefined;
      // The files of another directory must not be reported as damage to this one.
      this.#checkInPlace();
      const path = this.#retired.has(table) ? table.pinPath : table.path;
      if (!hasCode(cause, 'ERR_CORRUPT')) throw readError(`cannot verify ${path}`, cause);
      throw new CoterieError('ERR_CORRUPT', { message: `${cause.message}, in ${path}`, cause });
    }
  }

  /** Verifies what scans have read, or all of a retired table. @throws CoterieError */
  async verify(table: TableFile, choose: (map: TableMap) => readonly Blocks[], slice: TimeSlice): Promise<void> {
    let left: Blocks[] | undefined;
    do {
      if (slice.isOver) await slice.rest();
      // A get that is still under way may have used the filter of a retired table.
      left = this.read(table, () => table.verify((map) => left ?? choose(map), this.#retired.has(table)));
    } while (left !== undefined && left.length > 0);
  }

  /** Like `verify`, without a pause, and always with the filter. @throws CoterieError */
  verifySync(table: TableFile, choose: (map: TableMap) => readonly Blocks[]): void {
    let left: Blocks[] | undefined;
    do left = this.read(table, () => table.verify((map) => left ?? choose(map), true));
    while (left !== undefined && left.length > 0);
  }

  /**
   * Call it after a read. A compaction of a damaged key can drop any other key, so the result is reliable only once all
   * consumed tables are verified. @throws CoterieError
   */
  async verifyRetired(): Promise<void> {
    this.follow();
    if (this.#retired.size === 0) return;
    this.#sweepSoon();
    await this.#sweeping;
    // If that sweep has failed, another one reports why.
    await this.#sweep();
  }

  /** @see verifyRetired */
  verifyRetiredSync(): void {
    this.follow();
    for (const table of this.#retired) {
      this.verifySync(table, () => allBlocks);
      this.#release(table);
    }
  }

  /** After LevelDB is closed, or has failed to open. Never rejects: the next start finishes what is left. */
  async close(): Promise<void> {
    this.#closed = true;
    clearInterval(this.#timer);
    try {
      if (this.#live.size > 0 || this.#manifest !== undefined) this.#advance();
      await this.#forEach([...this.#live.values(), ...this.#busy], (table) => table.unpin());
    } catch {
      // Which tables were consumed is unknown, or the directory is gone.
    }
    this.#sweepSoon();
    await this.#sweeping;
    this.forgetManifest();
  }

  /** The MANIFEST is opened at the first use, so the directory lock, which is a LevelDB too, needs no descriptor. */
  #advance(): void {
    this.#manifest ??= new ManifestTail(this.#directory);
    if (!this.#manifest.advance()) return;
    this.#checkInPlace();
    this.#adopt(this.#manifest.version);
    this.#sweepSoon();
  }

  #adopt({ tables, merged }: LevelManifest): void {
    this.#runs = undefined;
    for (const [number, table] of this.#live) {
      const level = tables.get(number)?.level;
      if (level !== undefined) {
        table.level = level;
      } else {
        this.#live.delete(number);
        this.#retired.add(table);
      }
    }
    for (const [number, described] of tables) {
      if (this.#live.has(number)) continue;
      const table = new TableFile(this.#directory, number, described);
      // See `SnapshotFence`.
      table.hasSingleVersions = merged.has(number);
      this.#add(table);
    }
  }

  #add(table: TableFile): void {
    table.pin();
    this.#live.set(table.number, table);
  }

  #tick(): void {
    try {
      this.follow();
      this.#sweepSoon();
      for (const table of this.#busy) this.#unpin(table);
    } catch {
      // The next read or write reports it.
    }
  }

  #sweepSoon(): void {
    if (this.#retired.size === 0 || this.#damage !== undefined) return;
    this.#sweeping ??= TimeSlice.system()
      .rest()
      .then(() => this.#sweep())
      .catch((error: unknown) => {
        // After any other error, the timer tries again.
        if (hasCode(error, 'ERR_CORRUPT')) this.#damage = error;
      })
      .finally(() => (this.#sweeping = undefined));
  }

  async #sweep(): Promise<void> {
    const slice = TimeSlice.system();
    for (const table of this.#retired) {
      await this.verify(table, () => allBlocks, slice);
      this.#release(table);
    }
  }

  #release(retired: TableFile): void {
    this.#unpin(retired);
    this.#retired.delete(retired);
    this.#copies.drop(retired);
    this.#runs = undefined;
  }

  #withDescriptor<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      if (!lacksDescriptor(error) || !this.spare.release()) throw error;
    }
    try {
      return read();
    } finally {
      this.spare.reserve();
    }
  }

  #unpin(table: TableFile): void {
    this.#checkInPlace();
    if (table.unpin()) this.#busy.delete(table);
    else this.#busy.add(table);
  }

  async #forEach(tables: readonly TableFile[], change: (table: TableFile) => void): Promise<void> {
    const slice = TimeSlice.system();
    for (const table of tables) {
      if (slice.isOver) await slice.rest();
      this.#checkInPlace();
      change(table);
    }
  }
}
