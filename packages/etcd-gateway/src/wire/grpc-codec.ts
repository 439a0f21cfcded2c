import { unzipSync } from 'node:zlib';
import type { Type } from 'protobufjs';
import { protobuf } from '#grpc';
import { lengthOf, tokenHeapBytes, tokensMax, tooManyFields, type Codec, type SizeLimit } from './codec.js';
import { schemaOf } from './schema.js';
import { gatewayError, StatusError } from './status.js';

/** Each message follows a compression flag and its length. */
const prefixBytes = 5;
/** The fields that lead from a transaction's response to those of its ranges. */
const pathToPages = ['responses', 'response_txn', 'response_range'];

let rangeResponse: Type | undefined;

/** Protocol buffers in gRPC's length-prefixed messages. */
export const grpcCodec: Codec = {
  parser: (type, limit) => (pending, ended) => {
    const size = pending.length < prefixBytes ? 0 : pending.readUInt32BE(1);
    if (size > limit.bytes) throw tooLarge(limit);
    const length = prefixBytes + size;
    if (pending.length < length) {
      if (ended && pending.length > 0) throw gatewayError('Internal', 'the request ends inside a message');
      return undefined;
    }
    const given = pending.subarray(prefixBytes, length);
    const bytes = pending[0] === 0 ? given : inflate(given, limit);
    const { message, tokens } = decode(type, bytes);
    return { message, length, heapBytes: tokens * tokenHeapBytes + (bytes === given ? 0 : bytes.length) };
  },
  encode(type, response) {
    const parts = encode(type, response);
    return [prefixOf(lengthOf(parts)), ...parts];
  },
  /** The length comes first, so each run is encoded twice. Keeping the runs would double the memory. */
  *encodeLong(type, response) {
    const head = type.encode(response).finish();
    let length = head.length;
    for (const events of response.runs()) {
      length += type.encode({ events }).finish().length;
      yield Buffer.alloc(0);
    }
    yield Buffer.concat([prefixOf(length), head]);
    for (const events of response.runs()) yield type.encode({ events }).finish();
  },
  encodePage: (kvs) => (rangeResponse ??= schemaOf('etcdserverpb.KV/Range').response).encode({ kvs }).finish(),
};

function prefixOf(length: number): Buffer {
  const prefix = Buffer.allocUnsafe(prefixBytes);
  prefix[0] = 0;
  prefix.writeUInt32BE(length, 1);
  return prefix;
}

function tooLarge({ bytes, name }: SizeLimit): StatusError {
  return gatewayError('ResourceExhausted', `received message larger than max of ${bytes} bytes (limit ${name})`);
}

/** Takes gzip and deflate. */
function inflate(bytes: Buffer, limit: SizeLimit): Buffer {
  try {
    return unzipSync(bytes, { maxOutputLength: limit.bytes });
  } catch (error) {
    if (error instanceof RangeError) throw tooLarge(limit);
    throw gatewayError('Internal', 'the request is not valid gzip or deflate');
  }
}

function decode(type: Type, bytes: Buffer): { readonly message: object; readonly tokens: number } {
  const { Reader } = protobuf();
  const reader = Reader.create(bytes);
  let tokens = 0;
  // The decoder reads every tag, length and enum with this method, also those of unknown fields.
  reader.uint32 = () => {
    if (++tokens > tokensMax) throw tooManyFields(type);
    return Reader.prototype.uint32.call(reader);
  };
  try {
    return { message: type.decode(reader), tokens };
  } catch (error) {
    if (error instanceof StatusError) throw error;
    throw gatewayError('Internal', `the request is not a valid ${type.name}: ${(error as Error).message}`);
  }
}

/** Fields may come in any order, so the pages of a range follow the rest of its response. */
function encode(type: Type, message: { readonly pages?: readonly Uint8Array[] }): Uint8Array[] {
  if (!hasPages(message)) return [type.encode(message).finish()];
  if (message.pages !== undefined) return [type.encode(message).finish(), ...message.pages];
  const name = pathToPages.find((each) => each in message)!;
  const { id, resolvedType } = type.fields[name]!;
  const nested = childrenOf(message).flatMap((child) => {
    const parts = encode(resolvedType as Type, child);
    const lengthDelimited = (id << 3) | 2;
    return [protobuf().Writer.create().uint32(lengthDelimited).uint32(lengthOf(parts)).finish(), ...parts];
  });
  return [type.encode({ ...message, [name]: undefined }).finish(), ...nested];
}

function childrenOf(message: object): readonly object[] {
  const { responses, response_txn, response_range } = message as Partial<Record<string, object>>;
  const child = response_txn ?? response_range;
  return (responses as object[] | undefined) ?? (child === undefined ? [] : [child]);
}

function hasPages(message: { readonly pages?: unknown }): boolean {
  return message.pages !== undefined || childrenOf(message).some(hasPages);
}
