import type { BinaryKey, KeyRange } from '@coterie/kv/commands';

/** The most runs that are remembered for one image. */
const runsMax = 1024;

/**
 * Remembers where scans of an image met keys that are deleted in memory. Without this, each read of a queue's
 * head would pass all keys that were popped since the last checkpoint.
 *
 * A run stays valid when one of its keys is created again, because scans find created keys in the memtables.
 */
export class DeletedRuns {
  readonly #runs = new Map<string, { readonly last: BinaryKey; readonly revision: number }>();

  /** The part of a range that a scan at a revision must read from the image. */
  rest(range: KeyRange, reverse: boolean, revision: number): KeyRange {
    const run = this.#runs.get(origin(range, reverse));
    return run === undefined || run.revision > revision ? range : behind(range, run.last, reverse);
  }

  /** Records that the keys from the beginning of a range up to `last` were all deleted at a revision. */
  remember(range: KeyRange, reverse: boolean, last: BinaryKey, revision: number): void {
    const id = origin(range, reverse);
    if (revision < (this.#runs.get(id)?.revision ?? 0)) return;
    if (this.#runs.size >= runsMax) this.#runs.clear();
    this.#runs.set(id, { last, revision });
  }
}

/** The rest of a range after a key, in scan order. */
export function behind(range: KeyRange, key: BinaryKey, reverse: boolean): KeyRange {
  if (reverse) return { start: range.start, end: key };
  return { ...range, start: `${key}\0` };
}

/** Identifies where a scan begins. Its other bound may move, as for "the jobs that are due by now". */
function origin({ start, end }: KeyRange, reverse: boolean): string {
  if (!reverse) return `>${start}`;
  return end === undefined ? '' : `<${end}`;
}
