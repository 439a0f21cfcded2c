import { createHash } from 'node:crypto';
import { invalidWrite } from '@coterie/errors';
import { kindOf } from '@coterie/kv';

/** Longer keys are stored as a hash. */
const plainLengthMax = 200;

/**
 * Maps any non-empty string, such as a URL or a request header, to a short and well-formed id. Different keys get
 * different ids: a key that looks like a hash is hashed too.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function idOfKey(key: unknown): string {
  if (typeof key !== 'string' || key === '')
    throw invalidWrite('key', `must be a non-empty string, not ${key === '' ? 'an empty one' : kindOf(key)}`);
  if (key.length <= plainLengthMax && !/^#|\p{Surrogate}/u.test(key)) return key;
  // UTF-8 would replace all lone surrogates with the same character.
  return `#${createHash('sha256').update(key, 'utf16le').digest('base64url')}`;
}
