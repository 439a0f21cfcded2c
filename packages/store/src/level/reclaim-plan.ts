import { compareKeys } from '@coterie/kv/commands';
import { type OrderedKey, sampledBytes } from '../ordered/ordered-store.js';
import type { OpenTable } from './open-tables.js';

const MiB = 1024 * 1024;
/** The tables of one step. LevelDB adds those that overlap its ends, and all of level 0. */
const stepBytes = 32 * MiB;
/** The smallest cell, and the garbage for which one is compacted. Most cells are one table of 2 MiB. */
const cellBytes = MiB;
const cellSamples = cellBytes / sampledBytes;
/** Beyond this, every second sample is forgotten. The default quota has room for about as many in sparse cells. */
const samplesMax = 16_384;
/** A saved sample is cut to this length, which nearly always keeps it in its cell. */
const savedKeyBytes = 128;
/** LevelDB's upper levels hold about this much garbage in any busy store, and it removes that by itself. */
const usualGarbageBytes = 48 * MiB;
/** After every key, because UTF-8 has no such byte. */
const lastKey = '\xff';

/** The keys after `start`, up to and including `end`, with one character per stored byte. */
export interface Span {
  readonly start: string;
  readonly end: string;
}

/** The keys between the ends of two tables, with the size of the tables that end there. */
interface Cell extends Span {
  readonly bytes: number;
  readonly samples: number;
}

/**
 * Chooses the key ranges to compact. LevelDB compacts only where it is written, so it never returns to the old end of a
 * log or a queue (google/leveldb #603). There are two rules:
 *
 * - A cell is compacted once it has many deletes. That keeps scans fast, and costs in proportion to the deletes.
 * - All cells are swept once the tables far exceed the live data. That bounds them, whatever caused the garbage,
 *   such as values that shrank.
 */
export class ReclaimPlan {
  #samples: string[] = [];
  #liveBytes: number | undefined;
  /** What was written or deleted since the last sweep began. Without it, a sweep that cannot help would repeat. */
  #changedBytes = Infinity;
  /** Where the sweep continues. */
  #cursor: string | undefined;
  #sweptLast = true;

  get sweeping(): boolean {
    return this.#cursor !== undefined;
  }

  written(bytes: number): void {
    this.#changedBytes += bytes;
  }

  update(liveBytes: number, deleted: readonly OrderedKey[]): void {
    this.#changedBytes += Math.max(0, (this.#liveBytes ?? 0) - liveBytes);
    this.#liveBytes = liveBytes;
    this.#samples = this.#samples.concat(deleted.map((key) => Buffer.from(key).toString('latin1'))).sort();
    while (this.#samples.length > samplesMax) this.#samples = this.#samples.filter((_, at) => at % 2 === 0);
  }

  /** The range to compact next. The two rules take turns. */
  next(tables: readonly OpenTable[]): Span | undefined {
    const cells = this.#cells(tables);
    const [storedBytes, liveBytes] = [cells.reduce((sum, { bytes }) => sum + bytes, 0), this.#liveBytes ?? Infinity];
    if (!this.sweeping && storedBytes > 2 * liveBytes + usualGarbageBytes && this.#changedBytes > liveBytes / 4)
      [this.#cursor, this.#changedBytes] = ['', 0];
    const start = this.#cursor;
    const sweep =
      start === undefined ? undefined : { start, end: lastOfStep(cells.filter(({ end }) => end > start)).end };
    return this.#sweptLast ? (densest(cells) ?? sweep) : (sweep ?? densest(cells));
  }

  compacted({ start, end }: Span): void {
    this.#samples = this.#samples.filter((key) => key <= start || key > end);
    this.#sweptLast = start === this.#cursor;
    if (this.#sweptLast) this.#cursor = end === lastKey ? undefined : end;
  }

  /** What the next process continues from. */
  encode(): string {
    return JSON.stringify({ cursor: this.#cursor, samples: this.#samples.map((key) => key.slice(0, savedKeyBytes)) });
  }

  /** Without a readable plan, as from a release that made none, the garbage could be anywhere. So a sweep begins. */
  restore(encoded: string): void {
    try {
      const { cursor, samples } = JSON.parse(encoded) as { cursor?: unknown; samples: unknown[] };
      this.#samples = this.#samples.concat(samples.map(String)).sort();
      this.#cursor = typeof cursor === 'string' && cursor < lastKey ? cursor : undefined;
    } catch {
      this.#cursor = '';
    }
  }

  #cells(tables: readonly OpenTable[]): readonly Cell[] {
    const cells: Cell[] = [];
    let [bytes, counted] = [0, 0];
    const close = (end: string): void => {
      const before = counted;
      while (counted < this.#samples.length && this.#samples[counted]! <= end) counted++;
      cells.push({ start: cells.at(-1)?.end ?? '', end, bytes, samples: counted - before });
      bytes = 0;
    };
    for (const table of tables.toSorted((a, b) => compareKeys(a.largest, b.largest)))
      if ((bytes += table.bytes) >= cellBytes && table.largest < lastKey) close(table.largest);
    close(lastKey);
    return cells;
  }
}

/** The start of the run of dense cells around the densest one. The run's ends may reach into the adjacent cells. */
function densest(cells: readonly Cell[]): Span | undefined {
  const samples = (at: number): number => cells[at]?.samples ?? 0;
  let first = cells.reduce((best, cell, at) => (cell.samples > samples(best) ? at : best), 0);
  let last = first;
  if (samples(first) < cellSamples) return undefined;
  while (samples(first) >= cellSamples && samples(first - 1) > 0) first--;
  while (samples(last) >= cellSamples && samples(last + 1) > 0) last++;
  return { start: cells[first]!.start, end: lastOfStep(cells.slice(first, last + 1)).end };
}

function lastOfStep(cells: readonly Cell[]): Cell {
  let bytes = 0;
  return cells.find((cell) => (bytes += cell.bytes) >= stepBytes) ?? cells.at(-1)!;
}
