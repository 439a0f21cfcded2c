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

/** The minimum bytes of data between two marks, and so the accuracy of size estimates. */
const markBytes = 64 * 1024;

/** Dropped marks are removed from the array once there are this many and they are the majority. */
const trimMarksMin = 64;

/**
 * The terms and sizes of the log's prefix whose entries are only on disk.
 *
 * All of it is applied and durable, so nothing in it is ever replaced.
 */
export class LogOnDisk {
  /** The last entry that is only on disk. */
  last: Index = 0;
  private runs: Run[] = [];
  private marks: Mark[] = [];
  private firstMark = 0;
  private total = 0;

  load({ last, terms, weights }: LogFront): void {
    this.last = last;
    this.runs = terms.filter(({ from }) => from <= last);
    this.marks = weights.filter(({ index }) => index <= last);
    this.total = this.marks.at(-1)?.bytes ?? 0;
  }

  /** Records the next entry, which is being evicted from memory. */
  take({ index, term, data }: Entry): void {
    if (this.runs.at(-1)?.term !== term) this.runs.push({ from: index, term });
    this.last = index;
    this.total += data.length;
    if (this.total - (this.marks.at(-1)?.bytes ?? 0) >= markBytes) this.marks.push({ index, bytes: this.total });
  }

  /** `index` must be in this prefix. */
  termAt(index: Index): Term {
    return this.runs.findLast(({ from }) => from <= index)!.term;
  }

  /** The data size after `index`, overestimated by up to `markBytes`. */
  bytesAfter(index: Index): number {
    if (index >= this.last) return 0;
    let [low, high] = [this.firstMark, this.marks.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.marks[middle]!.index <= index) low = middle + 1;
      else high = middle;
    }
    return this.total - (this.marks[low - 1]?.bytes ?? 0);
  }

  /** The lowest index that is followed by at most `bytes` of data up to `to`; 0 if the whole prefix fits. */
  reach(to: Index, bytes: number): Index {
    const marks = this.marks.slice(this.firstMark);
    const whole = marks.find(({ index }) => index >= to)?.bytes ?? this.total;
    if (whole - (this.marks[this.firstMark - 1]?.bytes ?? 0) <= bytes) return 0;
    return Math.min(to, marks.find((mark) => whole - mark.bytes <= bytes)?.index ?? to);
  }

  /** Drops the entries up to `through`. */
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
