import { invalid } from '@coterie/errors';
import type { BinaryKey } from '../../command/binary-key.js';
import { isBytes, isPlainObject, kindOf } from '../options/arguments.js';
import type { Codec, KeyEncoding, ValueEncoding } from './encoding.js';
import { jsonText } from './json-text.js';

/** A view's key encoding. The view wraps any error of `decode` in ERR_DECODING. */
export interface KeyCodec {
  encode(key: unknown, argument: string): BinaryKey;
  decode(key: BinaryKey): unknown;
}
/** A view's value encoding. */
export interface ValueCodec {
  encode(value: unknown, argument: string): Uint8Array;
  /** A cheaper `encode` for a value that is not kept, because the result may share its buffer with others. */
  encodePooled?(value: unknown, argument: string): Uint8Array;
  decode(bytes: Uint8Array): unknown;
}

const beyondAscii = /[\u0080-\uffff]/;
// A BOM is data: dropping it would change the value.
const utf8Decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function wellFormed(text: unknown, argument: string): string {
  if (typeof text !== 'string') {
    const other = ArrayBuffer.isView(text) ? 'bytes' : 'json';
    const cure =
      argument !== 'value' || text === undefined ? '' : `; use withEncoding({ value: '${other}' }) for this type`;
    throw invalid(argument, `must be a string, not ${kindOf(text)}${cure}`);
  }
  // A lone surrogate has no UTF-8 form. It would become U+FFFD, and two different keys would collide.
  // `isWellFormed` is part of ES2024, which Node 20 has and lib es2023 lacks.
  if (!(text as unknown as { isWellFormed(): boolean }).isWellFormed())
    throw invalid(argument, 'is ill-formed text: it has a lone surrogate');
  return text;
}

/** Encodes a string as a binary key of UTF-8 bytes. ASCII is unchanged. */
export function textToKey(text: unknown, argument: string): BinaryKey {
  if (typeof text === 'string' && !beyondAscii.test(text)) return text;
  return Buffer.from(wellFormed(text, argument), 'utf8').toString('latin1');
}

function textToBytes(text: unknown, argument: string): Uint8Array {
  return Buffer.from(wellFormed(text, argument), 'utf8');
}

/** Copies the bytes of a binary key. */
export function keyToBytes(key: BinaryKey): Uint8Array {
  const bytes = new Uint8Array(key.length);
  for (let at = 0; at < key.length; at++) bytes[at] = key.charCodeAt(at);
  return bytes;
}

function bytesToKey(bytes: Uint8Array): BinaryKey {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
}

/** Whether the buffer was transferred. Node 20 has no `detached`, but creating a view of such a buffer throws. */
export function isDetached(bytes: Uint8Array): boolean {
  if ((bytes.buffer as { detached?: boolean }).detached === true) return true;
  if (bytes.byteLength > 0) return false;
  try {
    new Uint8Array(bytes.buffer);
    return false;
  } catch {
    return true;
  }
}

function bytesOf(value: unknown, argument: string): Uint8Array {
  if (!isBytes(value)) throw invalid(argument, `must be a Uint8Array, not ${kindOf(value)}`);
  if (isDetached(value)) throw invalid(argument, 'must not be detached: its memory was transferred away');
  return value;
}

const utf8Keys: KeyCodec = {
  encode: textToKey,
  decode: (key) => (beyondAscii.test(key) ? utf8Decoder.decode(Buffer.from(key, 'latin1')) : key),
};
const byteKeys: KeyCodec = {
  encode: (key, argument) => bytesToKey(bytesOf(key, argument)),
  decode: keyToBytes,
};
const utf8Values: ValueCodec = { encode: textToBytes, decode: (bytes) => utf8Decoder.decode(bytes) };
// `new Uint8Array(view)` copies from any realm and from shared memory. A Buffer's `slice` would not copy.
const byteValues: ValueCodec = {
  encode: (value, argument) => new Uint8Array(bytesOf(value, argument)),
  encodePooled(value, argument) {
    const bytes = bytesOf(value, argument);
    const copy = Buffer.allocUnsafe(bytes.length);
    copy.set(bytes);
    return copy;
  },
  decode: (bytes) => new Uint8Array(bytes),
};
const jsonValues: ValueCodec = {
  encode: (value, argument) => Buffer.from(jsonText(value, argument), 'utf8'),
  decode: (bytes) => JSON.parse(utf8Decoder.decode(bytes)) as unknown,
};

function encodeWith(codec: Codec<unknown>, value: unknown, argument: string): Uint8Array | string {
  let encoded: unknown;
  try {
    encoded = codec.encode(value);
  } catch (cause) {
    throw invalid(argument, "cannot be encoded with the view's encoding", cause);
  }
  if (typeof encoded === 'string') return wellFormed(encoded, argument);
  if (!isBytes(encoded)) throw invalid(argument, `was encoded to ${kindOf(encoded)} instead of bytes or text`);
  return encoded;
}

function keysWith(codec: Codec<unknown>): KeyCodec {
  return {
    encode(key, argument) {
      if (isPlainObject(key)) throw invalid(argument, 'must be a key: a plain object is a range');
      const encoded = encodeWith(codec, key, argument);
      return typeof encoded === 'string' ? textToKey(encoded, argument) : bytesToKey(encoded);
    },
    decode(key) {
      const decoded = codec.decode(keyToBytes(key));
      if (isPlainObject(decoded)) throw new TypeError('the key was decoded to a plain object, which would be a range');
      return decoded;
    },
  };
}

function valuesWith(codec: Codec<unknown>): ValueCodec {
  return {
    encode(value, argument) {
      const encoded = encodeWith(codec, value, argument);
      // A codec may reuse its buffer.
      return typeof encoded === 'string' ? Buffer.from(encoded, 'utf8') : new Uint8Array(bytesOf(encoded, argument));
    },
    decode: (bytes) => codec.decode(new Uint8Array(bytes)),
  };
}

function isCodec(value: unknown): value is Codec<unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const codec = value as Partial<Codec<unknown>>;
  return typeof codec.encode === 'function' && typeof codec.decode === 'function';
}

/** @throws CoterieError ERR_INVALID_ARGUMENT for an unknown encoding */
export function keyCodec(encoding: KeyEncoding): KeyCodec {
  if (encoding === 'utf8') return utf8Keys;
  if (encoding === 'bytes') return byteKeys;
  if (isCodec(encoding)) return keysWith(encoding);
  throw invalid('encoding.key', `must be 'utf8', 'bytes' or a codec { encode, decode }`);
}

/** @throws CoterieError ERR_INVALID_ARGUMENT for an unknown encoding */
export function valueCodec(encoding: ValueEncoding): ValueCodec {
  if (encoding === 'utf8') return utf8Values;
  if (encoding === 'bytes') return byteValues;
  if (encoding === 'json') return jsonValues;
  if (isCodec(encoding)) return valuesWith(encoding);
  throw invalid('encoding.value', `must be 'utf8', 'bytes', 'json' or a codec { encode, decode }`);
}

/** Names the method of a view that returns the same view with `withStoredKeys`. */
export const storedKeysSymbol: unique symbol = Symbol.for('coterie.storedKeys');

class StoredKey {
  constructor(readonly bytes: BinaryKey) {}
}

/** An encoding that returns keys undecoded, as opaque objects. It accepts those, and the keys of `keys`. */
export function withStoredKeys(keys: KeyCodec): KeyCodec {
  return {
    encode: (key, argument) => (key instanceof StoredKey ? key.bytes : keys.encode(key, argument)),
    decode: (key) => new StoredKey(key),
  };
}
