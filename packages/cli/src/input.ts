import { CoterieError, invalid } from '@coterie/errors';
import { createReadStream, fstatSync } from 'node:fs';
import { documentText } from './text-encoding.js';

/** The largest input that a caller accepts. */
export interface InputLimit {
  readonly bytes: number;
  /** Completes "the limit for …", such as 'a value'. */
  readonly of: string;
}

/** @throws CoterieError ERR_TOO_LARGE; ERR_INVALID_ARGUMENT if it cannot be read */
export async function readStandardInput(limit: InputLimit): Promise<Uint8Array> {
  // Node would read a directory as empty input.
  if (fstatSync(0).isDirectory()) throw invalid('standard input', 'is a directory');
  return readLimited('standard input', process.stdin, limit);
}

/**
 * Reads a file, which may also be a pipe or a device.
 *
 * @param argument the name of the option or operand, for messages
 * @throws CoterieError ERR_TOO_LARGE; ERR_INVALID_ARGUMENT if it cannot be read
 */
export async function readInputFile(argument: string, path: string, limit: InputLimit): Promise<Uint8Array> {
  // `end` is inclusive. Without it, a read-ahead could block on a pipe after the limit is exceeded.
  return readLimited(argument, createReadStream(path, { end: limit.bytes }), limit);
}

/** @throws CoterieError as `readInputFile` */
export async function readSecretFile(argument: string, path: string): Promise<string> {
  try {
    return documentText(argument, await readInputFile(argument, path, { bytes: 2 ** 20, of: 'a secret file' }));
  } catch (error) {
    // A path that leads nowhere is not shown, because it may be the secret itself.
    const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'ENAMETOOLONG') throw error;
    throw invalid(argument, `cannot be read: ${code}. It must be the path of a file that contains the secret`);
  }
}

async function readLimited(
  argument: string,
  stream: AsyncIterable<Uint8Array>,
  limit: InputLimit,
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    for await (const chunk of stream) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > limit.bytes) break;
    }
  } catch (error) {
    throw invalid(argument, `cannot be read: ${(error as Error).message}`, error);
  }
  if (bytes <= limit.bytes) return Buffer.concat(chunks);
  const rounded = limit.bytes % 2 ** 20 === 0 ? `${limit.bytes / 2 ** 20} MiB` : `${limit.bytes / 2 ** 10} KiB`;
  const message = `${argument} is too large: the limit for ${limit.of} is ${limit.bytes} bytes (${rounded})`;
  throw new CoterieError('ERR_TOO_LARGE', { message, limit: limit.bytes });
}
