import type { RevisionEvents } from '../types.js';
import { ChangeAssembler } from './change-assembler.js';
import {
  partitionPoint,
  type ChangeRun,
  type EncodedFrames,
  type EventPosition,
  type ReadChanges,
} from './change-run.js';
import { writeFrame } from './event-codec.js';
import type { FrameSpace } from './frame-space.js';

/**
 * A run of changes that are already encoded as history frames.
 *
 * Most changes live until the next checkpoint, so they outlive V8's young generation. As objects, each put would leave
 * half a dozen for the garbage collector to move and mark. Encoding early also reads the replaced value while it is
 * still in the CPU cache.
 */
export class FrameRun implements ChangeRun {
  readonly #start: number;
  readonly #revisions: number[] = [];
  /** Where the frames of each change end in the space. */
  readonly #ends: number[] = [];

  /** @param space from now on only this run may append to it, until a later run takes over */
  constructor(readonly space: FrameSpace) {
    this.#start = space.used;
  }

  get length(): number {
    return this.#revisions.length;
  }

  get frameBytes(): number {
    return this.#startOf(this.length) - this.#start;
  }

  /** The space must have capacity for its frames. */
  push(change: RevisionEvents): void {
    const { space } = this;
    let at = space.used;
    for (let sub = 0; sub < change.events.length; sub++) at = writeFrame(space.target, at, change, sub);
    space.used = at;
    this.#revisions.push(change.revision);
    this.#ends.push(at);
  }

  revisionAt(at: number): number {
    return this.#revisions[at] as number;
  }

  /**
   * Returns a view of the space, stable for as long as this run lives. Splits only between changes, which are small.
   */
  frames({ at }: EventPosition, end: number, maxBytes: number): EncodedFrames {
    const wanted = this.#startOf(at) + maxBytes;
    const to = partitionPoint(at + 1, end, (next) => this.#startOf(next) < wanted);
    const bytes = this.space.target.bytes.subarray(this.#startOf(at), this.#startOf(to));
    return { bytes, next: { at: to, sub: 0 } };
  }

  /** Decodes a copy: the space is reused, and a retained event must not keep all of it in memory. */
  read(from: number, maxBytes: number): ReadChanges {
    const { bytes } = this.frames({ at: from, sub: 0 }, this.length, maxBytes);
    const assembler = new ChangeAssembler(0);
    assembler.take(Uint8Array.prototype.slice.call(bytes), Number.POSITIVE_INFINITY);
    return { changes: assembler.changes, bytes: bytes.length };
  }

  #startOf(at: number): number {
    return at === 0 ? this.#start : (this.#ends[at - 1] as number);
  }
}
