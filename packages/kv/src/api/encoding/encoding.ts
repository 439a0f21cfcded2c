/* eslint-disable @typescript-eslint/no-explicit-any -- as a parameter of both directions only any fits */
/**
 * A custom encoding for keys or values.
 *
 * Keys are sorted by their encoded bytes. A key codec must return the same bytes for equal keys, and never an empty
 * result.
 */
export interface Codec<T> {
  /**
   * Returns bytes, or a string that is stored as UTF-8. A thrown error becomes the `cause` of `ERR_INVALID_ARGUMENT`.
   */
  encode(value: T): Uint8Array | string;
  /**
   * Decodes stored bytes, which the codec may keep. A thrown error becomes the `cause` of `ERR_DECODING`. A key codec
   * must not return a plain object.
   */
  decode(bytes: Uint8Array): T;
}

/**
 * A value for the `'json'` encoding: anything that `JSON.stringify` can serialize.
 *
 * `undefined`, functions, symbols and bigints are refused. So are values that would silently become `{}` or `null`:
 * promises, `Map`, `Set`, `NaN`, infinities and invalid dates. Inside an object or array, the usual JSON rules apply
 * and such values are converted.
 */
export type Json = string | number | boolean | null | readonly Json[] | { readonly [name: string]: Json | undefined };

/** The types a key can have. Plain objects are excluded, so `delete` and `watch` can tell a key from a range. */
export type KeyLike = string | number | bigint | Uint8Array;

/** The built-in encodings. */
export type EncodingName = 'utf8' | 'bytes' | 'json';
/** How a view encodes keys. Default `'utf8'`. */
export type KeyEncoding = 'utf8' | 'bytes' | Codec<any>;
/** How a view encodes values. Default `'utf8'`. */
export type ValueEncoding = 'utf8' | 'bytes' | 'json' | Codec<any>;

/** The key type after `withEncoding({ key: E })` on a view whose key type is `Now`. */
export type DecodedKey<E, Now> = E extends 'utf8'
  ? string
  : E extends 'bytes'
    ? Uint8Array
    : E extends Codec<infer T>
      ? T
      : Now;

/** The value type after `withEncoding({ value: E })` on a view whose value type is `Now`. */
export type DecodedValue<E, Now> = E extends 'utf8'
  ? string
  : E extends 'bytes'
    ? Uint8Array
    : E extends 'json'
      ? unknown
      : E extends Codec<infer T>
        ? T
        : Now;
