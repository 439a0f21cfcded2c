import { crc32c } from '@coterie/wal';
import { IncrementalChecksum } from '../checkpoint/checkpoint-record.js';
import { nextTurn, type Defer } from '../completion.js';
import { emptyManifest } from '../history/manifest.js';
import type { StoreState } from '../types.js';
import { blockHeadBytes } from './snapshot-format.js';

/** About a millisecond of checksums. */
const pieceBytes = 1024 * 1024;

/**
 * The block of a snapshot or a backup that holds the state, in pieces. A state with a million leases has tens of
 * megabytes, so its checksums are computed over many event-loop iterations.
 *
 * @param kind the block kind in the caller's format
 */
export async function stateBlock(kind: number, state: StoreState, defer: Defer): Promise<Uint8Array[]> {
  const sealing = new IncrementalChecksum({ state, history: emptyManifest });
  while (!sealing.step(pieceBytes)) await nextTurn(defer);
  const { bytes } = sealing;
  const head = Buffer.alloc(blockHeadBytes);
  head.writeUInt32LE(bytes.length, 0);
  head[8] = kind;
  let sum = crc32c(head, 0, 8);
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    if (at > 0) await nextTurn(defer);
    const piece = bytes.subarray(at, at + pieceBytes);
    sum = crc32c(piece, sum);
    pieces.push(piece);
  }
  head.writeUInt32LE(sum, 4);
  return [Buffer.concat([head, pieces[0]!]), ...pieces.slice(1)];
}
