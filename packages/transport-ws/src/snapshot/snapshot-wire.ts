import { crc32 } from 'node:zlib';
import type { ConfState, SnapshotMeta } from '@coterie/raft';
import { packer } from '../wire/packing.js';
import { malformed, StrictReader } from '../wire/strict-reader.js';

/** The messages of a snapshot's sender. */
export type SenderMessage =
  | { readonly type: 'begin'; readonly meta: SnapshotMeta; readonly size: number }
  | { readonly type: 'chunk'; readonly data: Uint8Array }
  | { readonly type: 'end' };

/** The receiver's messages. `busy` only prevents a timeout while the disk is working. */
export type ReceiverMessage =
  | { readonly type: 'go'; readonly offset: number; readonly windowBytes: number }
  | { readonly type: 'written'; readonly through: number }
  | { readonly type: 'busy' }
  | { readonly type: 'done' }
  | { readonly type: 'refused'; readonly reason: string };

/** The maximum unacknowledged chunks, whatever their size. Exceeding it fails the transfer. */
export const maxChunksInFlight = 1024;

/** The maximum size of a message other than a chunk. It is far above a large cluster's configuration. */
const maxMessageBytes = 64 << 10;
const maxReasonLength = 200;

// The first byte of a chunk. MessagePack never uses it, so no other message starts with it.
const chunkMark = 0xc1;
const chunkHeadBytes = 5;

const packr = packer();
const senderKinds = ['begin', 'end'] as const;
const receiverKinds = ['go', 'written', 'busy', 'done', 'refused'] as const;

export function encodeChunk(data: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafeSlow(chunkHeadBytes + data.length);
  frame[0] = chunkMark;
  frame.writeUInt32BE(crc32(data), 1);
  frame.set(data, chunkHeadBytes);
  return frame;
}

export function encodeBegin(meta: SnapshotMeta, size: number): Uint8Array {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = meta.conf;
  return packr().pack([
    senderKinds.indexOf('begin'),
    [meta.index, meta.term, meta.size, [voters, votersOutgoing, learners, learnersNext, autoLeave]],
    size,
  ]);
}

export function encodeEnd(): Uint8Array {
  return packr().pack([senderKinds.indexOf('end')]);
}

/** @throws CoterieError ERR_PROTOCOL */
export function decodeSenderMessage(frame: Buffer, maxChunkBytes: number): SenderMessage {
  if (frame[0] === chunkMark) return decodeChunk(frame, maxChunkBytes);
  const reader = messageReader(frame);
  const length = reader.array();
  const type = senderKinds[reader.uint()] ?? malformed('unknown note of a sender');
  if (length !== (type === 'begin' ? 3 : 1)) malformed(`a note '${type}' of ${length} elements`);
  const note: SenderMessage = type === 'begin' ? { type, meta: readMeta(reader), size: reader.uint() } : { type };
  reader.end();
  return note;
}

export function encodeReceiverMessage(note: ReceiverMessage): Uint8Array {
  const kind = receiverKinds.indexOf(note.type);
  if (note.type === 'go') return packr().pack([kind, note.offset, note.windowBytes]);
  if (note.type === 'written') return packr().pack([kind, note.through]);
  if (note.type === 'refused') return packr().pack([kind, note.reason.slice(0, maxReasonLength)]);
  return packr().pack([kind]);
}

/** @throws CoterieError ERR_PROTOCOL */
export function decodeReceiverMessage(frame: Uint8Array): ReceiverMessage {
  const reader = messageReader(frame);
  const length = reader.array();
  const type = receiverKinds[reader.uint()] ?? malformed('unknown note of a receiver');
  const expected = type === 'go' ? 3 : type === 'written' || type === 'refused' ? 2 : 1;
  if (length !== expected) malformed(`a note '${type}' of ${length} elements`);
  const note = readReceiverMessage(type, reader);
  reader.end();
  return note;
}

function readReceiverMessage(type: ReceiverMessage['type'], reader: StrictReader): ReceiverMessage {
  if (type === 'go') return { type, offset: reader.uint(), windowBytes: reader.uint() };
  if (type === 'written') return { type, through: reader.uint() };
  if (type === 'refused') return { type, reason: reader.text() };
  return { type };
}

function decodeChunk(frame: Buffer, maxChunkBytes: number): SenderMessage {
  const length = frame.length - chunkHeadBytes;
  if (length < 1 || length > maxChunkBytes) malformed(`a chunk of ${length} bytes`);
  const data = new Uint8Array(frame.buffer, frame.byteOffset + chunkHeadBytes, length);
  // TCP's 16-bit checksum misses about one error in 65,536 (Stone and Partridge, SIGCOMM 2000), and a snapshot has many
  // packets.
  if (crc32(data) !== frame.readUInt32BE(1)) malformed('a chunk whose checksum does not match');
  return { type: 'chunk', data };
}

function messageReader(frame: Uint8Array): StrictReader {
  if (frame.length > maxMessageBytes) malformed(`a note of ${frame.length} bytes`);
  return new StrictReader(frame);
}

function readMeta(reader: StrictReader): SnapshotMeta {
  reader.tuple(4);
  const [index, term, size] = [reader.uint(), reader.uint(), reader.uint()];
  reader.tuple(5);
  const conf: ConfState = {
    voters: readIds(reader),
    votersOutgoing: readIds(reader),
    learners: readIds(reader),
    learnersNext: readIds(reader),
    autoLeave: reader.bool(),
  };
  return { index, term, conf, size };
}

function readIds(reader: StrictReader): number[] {
  const ids: number[] = [];
  for (let left = reader.array(); left > 0; left--) ids.push(reader.uint());
  return ids;
}
