import { invariant } from '@coterie/errors';
import { batchEndFrom, flags, flagsAt } from './format.js';
import type { BorrowedBlocks, LentBlocks } from './lent-blocks.js';
import type { Reservation } from './wal-runner.js';

/*
 * Shared memory between the event loop, which encodes batches, and the log's thread, which writes them from where they
 * lie.
 *
 * Positions count units of 8 bytes and wrap around at 2^32; a batch is never split at the end of the ring: the rest is
 * skipped, which a word says that no record begins with. A batch that is large for the ring travels beside it as a
 * block of its own, in order.
 */
const unitBytes = 8;
const skipWord = 0xffffffff;
const blockWord = 0xfffffffe;

/** The ring's size in bytes, a power of two. A batch larger than a quarter of it uses a separate block. */
const ringBytes = 4 * 1024 * 1024;
/** How much of the ring is used before an empty ring restarts at its front. */
const frontShare = 16;

/** Cells of the control block. */
const cells = {
  /** Everything before it is published. By the event loop. */
  head: 0,
  /** Everything before it is written to the file. By the thread. */
  tail: 1,
  /** How many batches are done, wrapping. By the thread. */
  completed: 2,
  /** By the event loop. */
  state: 3,
  /** Counts notifications for the thread. Written by the event loop. */
  toThread: 4,
  /** Counts notifications for the event loop. Written by the thread, and by the event loop to end its own wait. */
  toLoop: 5,
  /** How many syncs are done, wrapping. By the thread. */
  syncs: 6,
  outOfSpace: 7,
  /** Counts the read requests posted to the thread. Written by the event loop. */
  questions: 8,
} as const;
const cellCount = 9;

const ringStates = { running: 0, closing: 1 } as const;

/** What both sides share. Structured-cloneable without a copy. */
export interface SharedRing {
  readonly control: SharedArrayBuffer;
  readonly data: SharedArrayBuffer;
}

export function createRing(bytes = ringBytes): SharedRing {
  invariant(bytes >= 64 * unitBytes && (bytes & (bytes - 1)) === 0, 'the size of a ring is a power of two', { bytes });
  return { control: new SharedArrayBuffer(cellCount * 4), data: new SharedArrayBuffer(bytes) };
}

type AsyncWait = { readonly async: false } | { readonly async: true; readonly value: Promise<unknown> };
/** In every supported Node, and not yet in the library types of the target. */
const waitAsync = (
  Atomics as unknown as { readonly waitAsync: (cells: Int32Array, cell: number, value: number) => AsyncWait }
).waitAsync;

/** The event loop's side. */
export class RingProducer {
  readonly #control: Int32Array;
  readonly #data: Uint8Array;
  readonly #view: DataView;
  readonly #units: number;
  readonly #blocks: Pick<LentBlocks, 'take' | 'lend'>;
  #head = 0;
  #syncs = 0;
  #reserved: { readonly units: number; readonly block?: ArrayBuffer } | undefined;

  constructor({ control, data }: SharedRing, blocks: Pick<LentBlocks, 'take' | 'lend'>) {
    this.#control = new Int32Array(control);
    this.#data = new Uint8Array(data);
    this.#view = new DataView(data);
    this.#units = data.byteLength / unitBytes;
    this.#blocks = blocks;
  }

  get completed(): number {
    return Atomics.load(this.#control, cells.completed);
  }
  get syncCount(): number {
    this.countSyncs();
    return this.#syncs;
  }
  get outOfSpace(): boolean {
    return Atomics.load(this.#control, cells.outOfSpace) !== 0;
  }

  /** Extends the 32-bit cell to a total. It must run at least once in 2^32 syncs. */
  countSyncs(): void {
    this.#syncs += (Atomics.load(this.#control, cells.syncs) - this.#syncs) >>> 0;
  }

  reserve(bytes: number): Reservation | undefined {
    invariant(this.#reserved === undefined && bytes % unitBytes === 0, 'one reservation at a time', { bytes });
    if (bytes > this.#data.length / 4) return this.#reserveBlock(bytes);
    const start = this.#room(bytes / unitBytes);
    if (start === undefined) return undefined;
    this.#reserved = { units: bytes / unitBytes };
    return {
      bytes: this.#data.subarray(start, start + bytes),
      view: new DataView(this.#data.buffer, start, bytes),
    };
  }

  /** @param wake whether to wake the thread now. Otherwise it finds the batch when it next wakes */
  publish(wake: boolean): void {
    const { units, block } = this.#reserved as { units: number; block?: ArrayBuffer };
    this.#reserved = undefined;
    // Posted before its slot in the ring is published, so that the thread finds the block when it reaches the slot.
    if (block !== undefined) this.#blocks.lend(block);
    this.#head = (this.#head + units) | 0;
    Atomics.store(this.#control, cells.head, this.#head);
    if (wake) this.wakeThread();
  }

  /** The thread shall write what is published and end. */
  close(): void {
    Atomics.store(this.#control, cells.state, ringStates.closing);
    this.wakeThread();
  }

  /** The notification counter. Read it before checking for work, and then pass it to {@link changed}. */
  seen(): number {
    return Atomics.load(this.#control, cells.toLoop);
  }

  /** @returns undefined if there has already been a notification since `seen` */
  changed(seen: number): Promise<unknown> | undefined {
    const wait = waitAsync(this.#control, cells.toLoop, seen);
    return wait.async ? wait.value : undefined;
  }

  /** Ends this side's wait when no notification will come. */
  stopWaiting(): void {
    Atomics.add(this.#control, cells.toLoop, 1);
    Atomics.notify(this.#control, cells.toLoop);
  }

  /** Notifies the thread of a posted read request. */
  asked(): void {
    Atomics.add(this.#control, cells.questions, 1);
    this.wakeThread();
  }

  /** Wakes the thread to process the published batches. */
  wakeThread(): void {
    Atomics.add(this.#control, cells.toThread, 1);
    Atomics.notify(this.#control, cells.toThread);
  }

  #reserveBlock(bytes: number): Reservation | undefined {
    const start = this.#room(1);
    if (start === undefined) return undefined;
    this.#view.setUint32(start, blockWord, true);
    const block = this.#blocks.take(bytes);
    this.#reserved = { units: 1, block };
    return { bytes: new Uint8Array(block, 0, bytes), view: new DataView(block, 0, bytes) };
  }

  /**
   * Finds contiguous space. It wraps around if the rest of the ring is too short, and also if the ring is empty, as it
   * usually is. Reusing the front means that the rest never takes physical memory.
   *
   * @returns the offset in bytes
   */
  #room(units: number): number | undefined {
    const free = this.#units - ((this.#head - Atomics.load(this.#control, cells.tail)) | 0);
    const at = (this.#head >>> 0) % this.#units;
    const startsAgain = free === this.#units && at >= this.#units / frontShare && at >= units;
    const skipped = startsAgain || at + units > this.#units ? this.#units - at : 0;
    if (skipped + units > free) return undefined;
    if (skipped === 0) return at * unitBytes;
    this.#view.setUint32(at * unitBytes, skipWord, true);
    this.#head = (this.#head + skipped) | 0;
    return 0;
  }
}

/** Batches that lie next to each other. */
export interface RingGroup {
  readonly regions: readonly Uint8Array[];
  readonly batches: number;
  readonly mustSync: boolean;
  /** The blocks of batches that were too large for the ring. */
  readonly blocks: readonly ArrayBuffer[];
  /** Where the ring is free up to, once the regions are written. */
  readonly tail: number;
}

/** The thread's side. */
export class RingConsumer {
  readonly #control: Int32Array;
  readonly #data: Uint8Array;
  readonly #view: DataView;
  readonly #units: number;
  readonly #blocks: Pick<BorrowedBlocks, 'next' | 'giveBack'>;
  #tail = 0;

  constructor({ control, data }: SharedRing, blocks: Pick<BorrowedBlocks, 'next' | 'giveBack'>) {
    this.#control = new Int32Array(control);
    this.#data = new Uint8Array(data);
    this.#view = new DataView(data);
    this.#units = data.byteLength / unitBytes;
    this.#blocks = blocks;
  }

  /** To be read before looking for work, and given to {@link wait}. */
  seen(): number {
    return Atomics.load(this.#control, cells.toThread);
  }

  /** The number of posted read requests, wrapping. Reading it is cheaper than polling for a message. */
  get questions(): number {
    return Atomics.load(this.#control, cells.questions);
  }

  get closing(): boolean {
    return Atomics.load(this.#control, cells.state) === ringStates.closing;
  }

  /** Blocks until there is a notification after `seen`, or until the timeout. */
  wait(seen: number, timeoutMs: number): void {
    Atomics.wait(this.#control, cells.toThread, seen, timeoutMs);
  }

  /** Everything that is published; undefined if nothing is. */
  take(): RingGroup | undefined {
    const head = Atomics.load(this.#control, cells.head);
    if (head === this.#tail) return undefined;
    const runs: { readonly from: number; to: number; readonly block?: Uint8Array<ArrayBuffer> }[] = [];
    const count = { batches: 0, mustSync: false };
    while (this.#tail !== head) {
      const at = ((this.#tail >>> 0) % this.#units) * unitBytes;
      const word = this.#view.getUint32(at, true);
      if (word === skipWord) {
        this.#advance(this.#data.length - at);
      } else if (word === blockWord) {
        runs.push({ from: 0, to: -1, block: this.#block(count) });
        this.#advance(unitBytes);
      } else {
        const end = this.#countBatch(this.#view, at, count);
        const last = runs.at(-1);
        if (last?.to === at) last.to = end;
        else runs.push({ from: at, to: end });
        this.#advance(end - at);
      }
    }
    const regions = runs.map(({ from, to, block }) => block ?? this.#data.subarray(from, to));
    const blocks = runs.flatMap(({ block }) => (block === undefined ? [] : [block.buffer]));
    return { regions, ...count, blocks, tail: this.#tail };
  }

  /** Frees a group's space once its regions are written to the file. */
  written(group: RingGroup): void {
    for (const block of group.blocks) this.#blocks.giveBack(block);
    Atomics.store(this.#control, cells.tail, group.tail);
  }

  completed(group: RingGroup, syncCount: number): void {
    Atomics.store(this.#control, cells.syncs, syncCount);
    Atomics.add(this.#control, cells.completed, group.batches);
    Atomics.add(this.#control, cells.toLoop, 1);
    Atomics.notify(this.#control, cells.toLoop);
  }

  reportSpace(outOfSpace: boolean): void {
    Atomics.store(this.#control, cells.outOfSpace, outOfSpace ? 1 : 0);
  }

  #advance(bytes: number): void {
    this.#tail = (this.#tail + bytes / unitBytes) | 0;
  }

  #block(count: { batches: number; mustSync: boolean }): Uint8Array<ArrayBuffer> {
    const block = this.#blocks.next();
    invariant(block !== undefined, 'a block is lent before its place in the ring is published');
    return new Uint8Array(block, 0, this.#countBatch(new DataView(block), 0, count));
  }

  #countBatch(view: DataView, at: number, count: { batches: number; mustSync: boolean }): number {
    count.batches++;
    if ((flagsAt(view, at) & flags.mustSync) !== 0) count.mustSync = true;
    return batchEndFrom(view, at);
  }
}
