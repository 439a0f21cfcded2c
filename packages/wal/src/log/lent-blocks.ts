import { receiveMessageOnPort, type MessagePort } from 'node:worker_threads';

/** Blocks are made in steps of this many bytes, so that one serves batches of many sizes. */
const blockStep = 1024 * 1024;
/** The most bytes of blocks that are kept for reuse. */
const keptBytesMax = 8 * 1024 * 1024;

/**
 * Buffers for batches that are too large for the ring. The event loop lends one to the log's thread, which returns it
 * after the write.
 *
 * They are transferred, not shared. V8 ignores shared memory when it schedules garbage collection
 * (`BackingStore::PerIsolateAccountingLength`), so the buffers of a thousand large batches would stay allocated.
 */
export class LentBlocks {
  readonly #port: MessagePort;
  #kept: ArrayBuffer[] = [];
  #lent = 0;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  take(bytes: number): ArrayBuffer {
    const fitting = this.#kept.find(({ byteLength }) => byteLength >= bytes);
    if (fitting === undefined) return new ArrayBuffer(Math.ceil(bytes / blockStep) * blockStep);
    this.#kept = this.#kept.filter((block) => block !== fitting);
    return fitting;
  }

  lend(block: ArrayBuffer): void {
    this.#lent++;
    this.#port.postMessage(block, [block]);
  }

  close(): void {
    this.#port.close();
  }

  /** Collects the blocks that the thread has written, and keeps the smallest ones up to the limit. */
  collect(): void {
    if (this.#lent === 0) return;
    for (let block = received(this.#port); block !== undefined; block = received(this.#port)) {
      this.#lent--;
      this.#kept.push(block);
    }
    let bytes = 0;
    this.#kept.sort((a, b) => a.byteLength - b.byteLength);
    this.#kept = this.#kept.filter(({ byteLength }) => (bytes += byteLength) <= keptBytesMax);
  }
}

/** The thread's side of {@link LentBlocks}. */
export class BorrowedBlocks {
  readonly #port: MessagePort;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  /** The next one; each is posted before its place in the ring is published. */
  next(): ArrayBuffer | undefined {
    return received(this.#port);
  }

  giveBack(block: ArrayBuffer): void {
    this.#port.postMessage(block, [block]);
  }
}

function received(port: MessagePort): ArrayBuffer | undefined {
  return (receiveMessageOnPort(port) as { readonly message: ArrayBuffer } | undefined)?.message;
}
