import type { Type } from 'protobufjs';
import type { KeyValue } from './messages.js';
import { etcdError, gatewayError, type StatusError } from './status.js';

/** A complete request. */
export interface Parsed {
  readonly message: object;
  /** How many of the pending bytes it took. */
  readonly length: number;
  /** An estimate of the memory that the message and its processing need, beside those bytes. */
  readonly heapBytes: number;
}

/**
 * Finds the first request in a call's pending bytes. Returns undefined until it is complete. The message may refer to
 * the bytes.
 *
 * @param ended whether no more bytes follow
 * @throws StatusError at the first limit or error
 */
export type Parser = (pending: Buffer, ended: boolean) => Parsed | undefined;

/** The most bytes of one request, and that limit's name. */
export interface SizeLimit {
  readonly bytes: number;
  readonly name: string;
}

/** The wire format of a transport. */
export interface Codec {
  parser(type: Type, limit: SizeLimit): Parser;
  /** Returns the bytes of one response, in parts. The `pages` of a range are among them, and are not copied. */
  encode(type: Type, response: object, streaming: boolean): Uint8Array[];
  encodePage(kvs: readonly KeyValue[]): Uint8Array;
  /** Encodes one response of a watch piece by piece. An empty piece only lets the caller pause. */
  encodeLong(type: Type, response: LongResponse): Iterable<Uint8Array>;
}

/** A response of a watch that is too large to encode at once. */
export interface LongResponse {
  /** Builds its `events` in runs. There is at least one. */
  readonly runs: () => Iterable<readonly object[]>;
}

/** Decoding costs time and memory for each field, and an empty field takes only two bytes. */
const requestFields = 50_000;
/** Parsers count two tokens for a field: its name or number, and its value or length. */
export const tokensMax = 2 * requestFields;
export const tokenHeapBytes = 128;

export function tooManyFields(type: Type): StatusError {
  if (type.name === 'TxnRequest') return etcdError('tooManyOps');
  return gatewayError('InvalidArgument', `the request has more than ${requestFields} fields (limit requestFields)`);
}

export function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, part) => sum + part.length, 0);
}
