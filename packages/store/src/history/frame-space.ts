import { frameTarget, type FrameTarget } from './event-codec.js';

/** The size of the first space, small because the store may stay small. Each later one doubles it. */
const firstBytes = 16 * 1024;

/** Ticks after which an unused spare space is freed. */
const spareTicks = 10;

/** A buffer that frames are appended to. */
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
 * A pool of spaces.
 *
 * Allocating new ones causes page faults and doubles the rate of full garbage collections, which together cost a tenth
 * of a put's CPU time.
 */
export class FrameSpaces {
  readonly #spaceBytes: number;
  readonly #spareMax: number;
  #spare: FrameSpace[] = [];
  #next: number;
  #ticks = 0;
  /** The lowest number of spare spaces during these ticks. */
  #unneeded = 0;

  /**
   * @param spaceBytes the size of a full-grown space
   * @param spareBytes the maximum size of the pool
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

  /** Returns a space that has no readers left to the pool. */
  giveBack(space: FrameSpace): void {
    if (space.size !== this.#spaceBytes || this.#spare.length >= this.#spareMax) return;
    space.used = 0;
    this.#spare.push(space);
  }

  /** Called about once a second. Frees what a burst has left, even in a store that is never idle. */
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
