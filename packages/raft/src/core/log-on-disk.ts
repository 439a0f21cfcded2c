import type { Entry, Index, Term } from './messages.js';

/** Entries from index `from` up to the next run all have `term`. */
interface Run {
  readonly from: Index;
  readonly term: Term;
}

/** The total data size of all entries ever appended up to `index`, in bytes. */
interface Mark {
  readonly index: Index;
  readonly bytes: number;
}

/** The prefix of a loaded log whose entries were left on disk. */
export interface LogFront {
  /** The index of its last entry. */
  readonly last: Index;
  /** In ascending order. The first run starts at or before the first entry. */
  readonly terms: readonly Run[];
  /** In ascending order, at most a few hundred KiB apart. Approximate values are enough. */
  readonly weights: readonly Mark[];
}

/** Bytes of data from one mark to the next, at the least: how exactly a weight is known. */
const markBytes = 64 * 1024;

/** Marks that are dropped are cut off once there are this many and they are the greater part. */
const trimMarksMin = 64;

/**
 * The front of a log that only the disk holds: which terms it has and what it weighs, without an entry of it.
 *
 * All of it is applied and durable, so nothing in it is ever replaced.
 */
export class LogOnDisk {
  /** Entries before it are gone from here, up to it they are on the disk alone. */
  last: Index = 0;
  private runs: Run[] = [];
  private marks: Mark[] = [];
  private firstMark = 0;
  private total = 0;

  /** What a log begins with. */
  load({ last, terms, weights }: LogFront): void {
    this.last = last;
    this.runs = terms.filter(({ from }) => from <= last);
    this.marks = weights.filter(({ index }) => index <= last);
    this.total = this.marks.at(-1)?.bytes ?? 0;
  }

  /** The next entry leaves the memory. */
  take({ index, term, data }: Entry): void {
    if (this.runs.at(-1)?.term !== term) this.runs.push({ from: index, term });
    this.last = index;
    this.total += data.length;
    if (this.total - (this.marks.at(-1)?.bytes ?? 0) >= markBytes) this.marks.push({ index, bytes: this.total });
  }

  /** Of an entry that is here. */
  termAt(index: Index): Term {
    return this.runs.findLast(({ from }) => from <= index)!.term;
  }

  /** Bytes of data from behind `index` to the end; up to `markBytes` too many. */
  bytesBehind(index: Index): number {
    if (index >= this.last) return 0;
    let [low, high] = [this.firstMark, this.marks.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.marks[middle]!.index <= index) low = middle + 1;
      else high = middle;
    }
    return this.total - (this.marks[low - 1]?.bytes ?? 0);
  }

  /** The lowest index behind which, up to `to`, there are at most so many bytes of data; 0: behind any. */
  reach(to: Index, bytes: number): Index {
    const marks = this.marks.slice(this.firstMark);
    const whole = marks.find(({ index }) => index >= to)?.bytes ?? this.total;
    if (whole - (this.marks[this.firstMark - 1]?.bytes ?? 0) <= bytes) return 0;
    return Math.min(to, marks.find((mark) => whole - mark.bytes <= bytes)?.index ?? to);
  }

  /** The log begins behind `through` now. */
  drop(through: Index): void {
    if (through >= this.last) {
      this.clear();
      return;
    }
    while ((this.runs[1]?.from ?? Infinity) <= through + 1) this.runs.shift();
    while ((this.marks[this.firstMark + 1]?.index ?? Infinity) <= through) this.firstMark++;
    if (this.firstMark < trimMarksMin || this.firstMark * 2 < this.marks.length) return;
    this.marks.splice(0, this.firstMark);
    this.firstMark = 0;
  }

  clear(): void {
    this.last = 0;
    this.runs = [];
    this.marks = [];
    this.firstMark = 0;
    this.total = 0;
  }
}
