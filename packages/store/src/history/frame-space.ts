import { frameTarget, type FrameTarget } from './event-codec.js';

/** The first space of a store, which may stay a small one; each later one has twice the size of the last. */
const firstBytes = 16 * 1024;

/** Looks for which a spare space is kept without being needed. */
const spareTicks = 10;

/** Memory that frames are written to one behind the other. */
export class FrameSpace {
  readonly target: FrameTarget;
  used = 0;

  constructor(readonly size: number) {
    this.target = frameTarget(Buffer.allocUnsafeSlow(size));
  }

  get left(): number {
    return this.size - this.used;
  }
}

/**
 * Spaces, and those that are free again.
 *
 * Memory that is written again and again is there; new memory costs page faults, and so much of it a minute makes the
 * collector look through everything twice as often: together a tenth of the processor time of a put.
 */
export class FrameSpaces {
  readonly #spaceBytes: number;
  readonly #spareMax: number;
  #spare: FrameSpace[] = [];
  #next: number;
  #ticks = 0;
  /** The fewest spare ones that there have been in these looks. */
  #unneeded = 0;

  /**
   * @param spaceBytes what a space has, once there are several
   * @param spareBytes what may be kept for later
   */
  constructor(spaceBytes: number, spareBytes: number) {
    this.#spaceBytes = spaceBytes;
    this.#spareMax = Math.floor(spareBytes / spaceBytes);
    this.#next = Math.min(firstBytes, spaceBytes);
  }

  /** An empty space with at least so many bytes. */
  take(bytes: number): FrameSpace {
    if (bytes > this.#spaceBytes) return new FrameSpace(bytes);
    const spare = this.#spare.pop();
    this.#unneeded = Math.min(this.#unneeded, this.#spare.length);
    if (spare !== undefined) return spare;
    const size = Math.max(bytes, this.#next);
    this.#next = Math.min(2 * this.#next, this.#spaceBytes);
    return new FrameSpace(size);
  }

  /** Takes one back that nobody reads any more. */
  giveBack(space: FrameSpace): void {
    if (space.size !== this.#spaceBytes || this.#spare.length >= this.#spareMax) return;
    space.used = 0;
    this.#spare.push(space);
  }

  /** About once a second: lets go of what a burst has left, also in a store that is never quiet. */
  tick(): void {
    if (++this.#ticks < spareTicks) return;
    this.#ticks = 0;
    this.#spare.splice(0, this.#unneeded);
    this.#unneeded = this.#spare.length;
  }

  clear(): void {
    this.#spare = [];
    this.#unneeded = 0;
  }
}
