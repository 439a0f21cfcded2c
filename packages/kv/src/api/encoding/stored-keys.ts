import type { BinaryKey } from '../../command/binary-key.js';
import type { KeyCodec } from './codecs.js';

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
