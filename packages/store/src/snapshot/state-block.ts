import { crc32c } from '@coterie/wal';
import { checksumBytes, decodePagedCheckpoint, recordSlices } from '../checkpoint/checkpoint-record.js';
import { nextTurn, type Defer } from '../completion.js';
import { emptyManifest } from '../history/manifest.js';
import { PageWriter } from '../pages/paged-bytes.js';
import type { StoreState } from '../types.js';
import { blockHeadBytes } from './snapshot-format.js';

/**
 * The block of a snapshot or a backup that holds the state, in pieces. A state with a million leases has tens of
 * megabytes, so it is encoded twice instead of being kept: first for the length and checksum that precede it.
 *
 * @param kind the block kind in the caller's format
 */
export async function* streamStateBlock(kind: number, state: StoreState, defer: Defer): AsyncGenerator<Uint8Array> {
  const record = { state, history: emptyManifest };
  const head = Buffer.alloc(blockHeadBytes);
  head[8] = kind;
  let [length, sum] = [0, crc32c(head, 0, 8)];
  for (const slice of recordSlices(record)) {
    if (length > 0) await nextTurn(defer);
    length += slice.length;
    sum = crc32c(slice, sum);
  }
  head.writeUInt32LE(length, 0);
  head.writeUInt32LE(sum, 4);
  const slices = recordSlices(record);
  yield Buffer.concat([head, slices.next().value!]);
  for (const slice of slices) {
    await nextTurn(defer);
    yield slice;
  }
}

/** Reads such a block from chunks, straight into the pages that the state keeps. */
export class StateBlockReader {
  readonly #content = new PageWriter();
  readonly #expectedSum: number;
  #missing: number;
  #sum: number;
  /** The record has its own checksum, which would take a second if it were computed at the end. */
  #recordSum = 0;

  /** @param head begins with the block's head */
  constructor(head: Uint8Array) {
    const view = new DataView(head.buffer, head.byteOffset, blockHeadBytes);
    this.#missing = view.getUint32(0, true);
    this.#expectedSum = view.getUint32(4, true);
    this.#sum = crc32c(head, 0, 8, blockHeadBytes);
  }

  /** @returns how many of the bytes belong to the block */
  take(bytes: Uint8Array): number {
    const own = bytes.subarray(0, this.#missing);
    this.#content.add(own);
    this.#sum = crc32c(own, this.#sum);
    this.#recordSum = crc32c(own.subarray(0, Math.max(0, this.#missing - checksumBytes)), this.#recordSum);
    this.#missing -= own.length;
    return own.length;
  }

  /** @returns undefined until the block is complete. @throws CoterieError ERR_CORRUPT */
  state(damaged: (why: string) => Error): StoreState | undefined {
    if (this.#missing > 0) return undefined;
    if (this.#sum !== this.#expectedSum) throw damaged('the checksum of a block does not match');
    return decodePagedCheckpoint(this.#content.finish(), this.#recordSum).state;
  }
}
