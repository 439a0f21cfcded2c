import { Buffer } from 'node:buffer';
import { malformed } from './strict-reader.js';

/**
 * The first byte of a frame of opaque bytes. MessagePack never uses 0xc1, so frames from `encodeMessages` need no
 * marker.
 */
const bytesMark = 0xc1;

const lengthBytes = 4;

/** The maximum pieces per frame. A larger batch uses several frames. */
export const maxPiecesPerFrame = 65_536;

/** Bytes that `bytesFrame` adds to each piece, and to all of them. */
export const pieceOverheadBytes = lengthBytes;

export function isBytesFrame(frame: Uint8Array): boolean {
  return frame[0] === bytesMark;
}

/** Encodes pieces of opaque bytes as one frame, each with a length prefix. */
export function bytesFrame(pieces: readonly Uint8Array[]): Uint8Array {
  let size = 1;
  for (const piece of pieces) size += lengthBytes + piece.length;
  const frame = Buffer.allocUnsafe(size);
  frame[0] = bytesMark;
  let at = 1;
  for (const piece of pieces) {
    frame.writeUInt32BE(piece.length, at);
    frame.set(piece, at + lengthBytes);
    at += lengthBytes + piece.length;
  }
  return frame;
}

/** The pieces, as views of the frame. @throws CoterieError ERR_PROTOCOL */
export function readBytesFrame(frame: Buffer): Uint8Array[] {
  const pieces: Uint8Array[] = [];
  for (let at = 1; at < frame.length;) {
    if (pieces.length === maxPiecesPerFrame) malformed(`more than ${maxPiecesPerFrame} pieces`);
    if (frame.length - at < lengthBytes) malformed('it ends inside a length');
    const length = frame.readUInt32BE(at);
    at += lengthBytes;
    if (length > frame.length - at) malformed('a piece exceeds the frame');
    pieces.push(new Uint8Array(frame.buffer, frame.byteOffset + at, length));
    at += length;
  }
  return pieces;
}
