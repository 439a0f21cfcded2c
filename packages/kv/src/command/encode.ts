import { ByteWriter, putU48, uintSize } from './byte-writer.js';
import { commandFormat, commandTag, sequencedHeadBytes } from './command.js';
import { writeHandles } from './lease-codec.js';
import type { LeaseHandle, Operation, PutOperation, WriteRequest } from './operation.js';
import { flag, operationTag, writeRequest } from './request-codec.js';

const smallCommandBytes = 256;
/** The tag and the flags of a put. */
const putHeadBytes = 2;

/** @param nonce 16 characters, one byte each, drawn at random */
export function encodeOpenSession(nonce: string): Uint8Array {
  const out = begin(commandTag.openSession, 2 + 1 + nonce.length);
  out.text(nonce);
  return out.finish();
}

/** A put, by far the most common command, takes one allocation. */
export function encodeWrite(session: number, sequence: number, ackedBelow: number, request: WriteRequest): Uint8Array {
  const out = begin(commandTag.write, sequencedHeadBytes + bodySizeHint(request));
  out.u48(session);
  out.u48(sequence);
  out.u48(ackedBelow);
  if (isPlainPut(request)) {
    out.u8(operationTag.put);
    out.u8(request.prev ? flag.prev : 0);
    out.text(request.key);
    out.bytes(request.value);
  } else {
    writeRequest(out, request);
  }
  return out.finish();
}

/** Takes the place of a command that was given up before it was sent, so that later ones are not held back. */
export function encodeSkip(session: number, sequence: number, ackedBelow: number): Uint8Array {
  return encodeHead(commandTag.skip, session, sequence, ackedBelow);
}

/** Ends a session after its last write. It is unreadable below the feature level `endings`. */
export function encodeCloseSession(session: number, sequence: number, ackedBelow: number): Uint8Array {
  return encodeHead(commandTag.closeSession, session, sequence, ackedBelow);
}

function encodeHead(tag: number, session: number, sequence: number, ackedBelow: number): Uint8Array {
  const out = begin(tag, sequencedHeadBytes);
  out.u48(session);
  out.u48(sequence);
  out.u48(ackedBelow);
  return out.finish();
}

/** Keeps a session alive and releases the results below `ackedBelow`. */
export function encodeTouch(session: number, ackedBelow: number): Uint8Array {
  const out = begin(commandTag.touch, 14);
  out.u48(session);
  out.u48(ackedBelow);
  return out.finish();
}

/** Ends a session, if apply finds that it had no contact for the TTL. */
export function encodeEndSession(session: number): Uint8Array {
  const out = begin(commandTag.endSession, 8);
  out.u48(session);
  return out.finish();
}

/**
 * Sets session, sequence and ackedBelow of an encoded command that has them, in place.
 *
 * Use it only on a command that was never submitted, because the transport or the log may still hold those bytes.
 */
export function readdress(command: Uint8Array, session: number, sequence: number, ackedBelow: number): void {
  putU48(command, 2, session);
  putU48(command, 8, sequence);
  putU48(command, 14, ackedBelow);
}

/**
 * Ends leases, if apply finds that they are past their deadlines.
 *
 * @param leases at most the limit `expiriesPerEntry` of them
 */
export function encodeExpireLeases(leases: readonly LeaseHandle[]): Uint8Array {
  const out = begin(commandTag.expireLeases, 16 + leases.length * 16);
  writeHandles(out, leases);
  return out.finish();
}

/** For a forced recovery, in an entry of its own. */
export function encodeRaiseRevision(by: number): Uint8Array {
  const out = begin(commandTag.raiseRevision, 2 + uintSize(by));
  out.uint(by);
  return out.finish();
}

/** A no-op that every build can decode. Only the timestamp of its entry matters. */
export function encodeStamp(): Uint8Array {
  return encodeExpireLeases([]);
}

function isPlainPut(request: WriteRequest): request is PutOperation {
  return (
    request.kind === 'put' &&
    request.ifRevision === undefined &&
    request.lease === undefined &&
    request.ttlMs === undefined
  );
}

function begin(tag: number, sizeHint: number): ByteWriter {
  const out = new ByteWriter(sizeHint);
  out.u8(commandFormat);
  out.u8(tag);
  return out;
}

/** Exact for a put, so that its command needs no second view. */
function bodySizeHint(request: WriteRequest): number {
  if (request.kind === 'renewLeases') return 16 + request.leases.length * 16;
  if (request.kind === 'txn') return request.success.reduce(withPutBytes, smallCommandBytes);
  if (request.kind !== 'put') return smallCommandBytes;
  const { key, value, ifRevision, ttlMs, lease } = request;
  const numbers = numberSize(ifRevision) + numberSize(ttlMs ?? lease);
  return putHeadBytes + numbers + uintSize(key.length) + key.length + uintSize(value.length) + value.length;
}

const numberSize = (value: unknown): number => (typeof value === 'number' ? uintSize(value) : 0);

const withPutBytes = (bytes: number, operation: Operation): number =>
  operation.kind === 'put' ? bytes + bodySizeHint(operation) : bytes;
