import type { Message } from '@coterie/raft';
import { encodeMessages, packedBytesMax } from '../wire/frame.js';
import { bytesFrame, maxPiecesPerFrame, pieceOverheadBytes } from '../wire/bytes-frame.js';

type Run = { readonly messages: Message[]; bytes: number } | { readonly pieces: Uint8Array[]; bytes: number };

/** Messages per frame, well below the receiver's limit. */
const maxMessagesPerRun = 16_384;
/** Items share a frame only up to this size, because none is delivered before the whole frame has arrived. */
const sharedBytesMax = 64 * 1024;

/**
 * Batches what one event-loop iteration sends to one peer.
 *
 * Order is preserved: consecutive items of one kind share a frame, and a change of kind starts a new one. A frame that
 * would exceed the limit is split.
 */
export class Outbox {
  readonly #maxFrameBytes: number;
  #runs: Run[] = [];
  #bytes = 0;

  constructor(maxFrameBytes: number) {
    this.#maxFrameBytes = maxFrameBytes;
  }

  /** An upper bound of the size of `take()`, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** @returns false if the message is dropped because it exceeds the frame limit */
  message(message: Message): boolean {
    const bytes = packedBytesMax(message);
    if (bytes > this.#maxFrameBytes) return false;
    let run = this.#runs.at(-1);
    if (run === undefined || !('messages' in run) || !this.#fits(run, run.messages.length, maxMessagesPerRun, bytes)) {
      run = { messages: [], bytes: 16 };
      this.#runs.push(run);
    }
    run.messages.push(message);
    run.bytes += bytes;
    this.#bytes += bytes;
    return true;
  }

  /** @returns false if the piece is dropped because it exceeds the frame limit */
  piece(piece: Uint8Array): boolean {
    const bytes = pieceOverheadBytes + piece.length;
    if (bytes + 1 > this.#maxFrameBytes) return false;
    let run = this.#runs.at(-1);
    if (run === undefined || !('pieces' in run) || !this.#fits(run, run.pieces.length, maxPiecesPerFrame, bytes)) {
      run = { pieces: [], bytes: 1 };
      this.#runs.push(run);
    }
    run.pieces.push(piece);
    run.bytes += bytes;
    this.#bytes += bytes;
    return true;
  }

  /** Returns the frames and empties the outbox. */
  take(): Uint8Array[] {
    const frames = this.#runs.map((run) => ('messages' in run ? encodeMessages(run.messages) : bytesFrame(run.pieces)));
    this.clear();
    return frames;
  }

  clear(): void {
    this.#runs = [];
    this.#bytes = 0;
  }

  #fits(run: Run, length: number, lengthMax: number, bytes: number): boolean {
    return length < lengthMax && run.bytes + bytes <= Math.min(sharedBytesMax, this.#maxFrameBytes);
  }
}
