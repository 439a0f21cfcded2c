import { invariant } from '@coterie/errors';
import { changeFrameBytes, changesBefore, ListedRun, partitionPoint } from '../history/change-run.js';
import type { ChangeRun, RunPart } from '../history/change-run.js';
import { FrameRun } from '../history/frame-run.js';
import { FrameSpaces, type FrameSpace } from '../history/frame-space.js';
import type { StoreLimits } from '../store-limits.js';
import type { RevisionEvents } from '../types.js';

/** A change with more bytes of frames is kept as an object, because copying it would block for too long. */
const copiedBytes = 64 * 1024;
/** Runs per `recentBytes`, which sets the granularity of trimming. */
const recentRuns = 8;

/**
 * The newest changes, in revision order and without gaps. It has all changes that are not in a history file yet, and a
 * window before them, so that a slightly lagging watch reads no file.
 *
 * Changes are stored in runs, mostly as history frames. Runs are dropped whole: a checkpoint ends with hundreds of
 * thousands of changes to drop in one event-loop iteration, and visiting each would miss the CPU cache.
 */
export class RecentChanges {
  #runs: (FrameRun | ListedRun)[] = [];
  readonly #runBytes: number;
  readonly #spaces: FrameSpaces;
  /** The space with the newest frames. */
  #space: FrameSpace | undefined;
  #bytes = 0;
  #holders = 0;
  #last: number;

  /** @param revision the last revision before these */
  constructor(revision: number, { sliceBytes, recentBytes, checkpointBytes }: StoreLimits) {
    this.#last = revision;
    this.#runBytes = Math.min(sliceBytes, Math.ceil(recentBytes / recentRuns));
    this.#spaces = new FrameSpaces(sliceBytes, checkpointBytes);
  }

  get lastRevision(): number {
    return this.#last;
  }

  /** Everything from this revision on is here. */
  get firstRevision(): number {
    return this.#runs[0]?.revisionAt(0) ?? this.#last + 1;
  }

  /** The size of all frames. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Adds a change. Its events may be modified afterwards, unless it is too large to copy.
   * @returns the size of its frames
   */
  push(change: RevisionEvents): number {
    invariant(change.revision > this.#last, 'revisions grow', { revision: change.revision, last: this.#last });
    invariant(change.events.length > 0, 'a revision changes something', { revision: change.revision });
    this.#last = change.revision;
    const bytes = changeFrameBytes(change);
    if (bytes > copiedBytes) this.#listed().push(change, bytes);
    else this.#framed(bytes).push(change);
    this.#bytes += bytes;
    return bytes;
  }

  /** Skips ahead to this revision, if it is in the future. */
  skipTo(revision: number): void {
    this.#last = Math.max(this.#last, revision);
  }

  /** The changes in (after, through], without copying. */
  between(after: number, through: number): readonly RunPart[] {
    const found: RunPart[] = [];
    for (let at = this.#runOf(after + 1); at < this.#runs.length; at++) {
      const run = this.#runs[at] as ChangeRun;
      const [from, to] = [changesBefore(run, after + 1), changesBefore(run, through + 1)];
      if (to > from) found.push({ run, from, to });
      if (to < run.length) break;
    }
    return found;
  }

  /** From a revision on, about `maxBytes` of them, one at least if there is one. */
  take(from: number, maxBytes: number): readonly RevisionEvents[] {
    const found: RevisionEvents[] = [];
    let left = Math.max(1, maxBytes);
    for (let at = this.#runOf(from); at < this.#runs.length && left > 0; at++) {
      const run = this.#runs[at] as ChangeRun;
      const { changes, bytes } = run.read(changesBefore(run, from), left);
      for (const change of changes) found.push(change);
      left -= bytes;
    }
    return found;
  }

  /** The runs with changes after a revision. They stay readable until `release`, even if they are dropped. */
  hold(after: number): { readonly runs: readonly ChangeRun[]; readonly release: () => void } {
    this.#holders++;
    const release = (): void => {
      this.#holders--;
    };
    return { runs: this.#runs.slice(this.#runOf(after + 1)), release };
  }

  /** Drops the oldest runs up to revision `through`, as long as `keepBytes` remain. */
  trim(through: number, keepBytes: number): void {
    let gone = 0;
    for (; gone < this.#runs.length; gone++) {
      const run = this.#runs[gone] as ChangeRun;
      if (run.revisionAt(run.length - 1) > through || this.#bytes - run.frameBytes < keepBytes) break;
      this.#bytes -= run.frameBytes;
    }
    if (gone === 0) return;
    const unused = spacesOf(this.#runs.slice(0, gone));
    this.#runs = this.#runs.slice(gone);
    // Frames that may still be read must not be overwritten, so their spaces are left to the garbage collector.
    if (this.#holders > 0) return;
    for (const space of spacesOf(this.#runs)) unused.delete(space);
    if (this.#space !== undefined) unused.delete(this.#space);
    for (const space of unused) this.#spaces.giveBack(space);
    if (this.#runs.length === 0 && this.#space !== undefined) this.#space.used = 0;
  }

  /** @see FrameSpaces.tick */
  tick(): void {
    this.#spaces.tick();
  }

  /** Frees the spare spaces. */
  release(): void {
    this.#spaces.clear();
  }

  #listed(): ListedRun {
    const newest = this.#runs.at(-1);
    if (newest instanceof ListedRun && newest.frameBytes < this.#runBytes) return newest;
    const run = new ListedRun();
    this.#runs.push(run);
    return run;
  }

  /** A run with room for so many bytes. */
  #framed(bytes: number): FrameRun {
    if (this.#space === undefined || bytes > this.#space.left) this.#space = this.#spaces.take(bytes);
    const newest = this.#runs.at(-1);
    if (newest instanceof FrameRun && newest.space === this.#space && newest.frameBytes < this.#runBytes) return newest;
    const run = new FrameRun(this.#space);
    this.#runs.push(run);
    return run;
  }

  /** The first run that holds a revision not below `revision`. */
  #runOf(revision: number): number {
    const runs = this.#runs;
    return partitionPoint(0, runs.length, (at) => runs[at]!.revisionAt(runs[at]!.length - 1) < revision);
  }
}

function spacesOf(runs: readonly ChangeRun[]): Set<FrameSpace> {
  const spaces = new Set<FrameSpace>();
  for (const run of runs) if (run instanceof FrameRun) spaces.add(run.space);
  return spaces;
}
