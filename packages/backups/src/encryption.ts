import { CoterieError, invalid } from '@coterie/errors';
import { loadAge } from './libraries.js';

// The library's errors quote the keys that they refuse, so those errors are never passed on.

/** Encrypts or decrypts at the reader's pace. */
export type Cipher = (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/** The cipher is JavaScript, and processes all that it is given without yielding. This is one chunk of age. */
const sliceBytes = 64 * 1024;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export async function encrypterOf(recipients: unknown): Promise<Cipher> {
  const refusal = invalid('encryptTo', "must be a list of one or more age public keys, which start with 'age1'");
  if (!Array.isArray(recipients) || recipients.length === 0) throw refusal;
  const encrypter = new (await loadAge()).Encrypter();
  try {
    for (const recipient of recipients) encrypter.addRecipient(String(recipient).trim());
  } catch {
    throw refusal;
  }
  return async function* (chunks) {
    yield* await encrypter.encrypt(webStreamOf(chunks));
  };
}

/**
 * @param identities the text of a file from `age-keygen`
 * @throws CoterieError ERR_INVALID_ARGUMENT; the cipher throws ERR_CORRUPT
 */
export async function decrypterOf(argument: string, identities: string): Promise<Cipher> {
  const decrypter = new (await loadAge()).Decrypter();
  try {
    for (const key of identities.match(/(?<=^[ \t]*)AGE-SECRET-KEY-\S+/gm) ?? ['']) decrypter.addIdentity(key);
  } catch {
    throw invalid(argument, 'must be a file with age private keys, as age-keygen writes it');
  }
  return async function* (chunks) {
    try {
      yield* await decrypter.decrypt(webStreamOf(chunks));
    } catch (error) {
      if (error instanceof CoterieError) throw error;
      if (String(error).includes('no identity matched')) throw invalid(argument, 'has no key for this backup');
      throw new CoterieError('ERR_CORRUPT', { message: `the backup is damaged: decryption failed (${String(error)})` });
    }
  };
}

function webStreamOf(chunks: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const iterator = chunks[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const next = await iterator.next();
      if (next.done === true) controller.close();
      // A pull that adds nothing is not repeated, so an empty chunk is passed on too.
      for (let at = 0; next.done !== true && at <= next.value.length; at += sliceBytes)
        controller.enqueue(next.value.subarray(at, at + sliceBytes));
    },
  });
}
