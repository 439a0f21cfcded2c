import { decrypterOf, type Cipher } from '@coterie/backups/parts';
import { CoterieError, invalid } from '@coterie/errors';
import { readAll } from '@coterie/mvcc/parts';
import { open, readFile } from 'node:fs/promises';
import type { Request } from '../command.js';
import { exitCodes, printError } from '../errors.js';
import { onInterruption } from '../system-process.js';
import { documentText } from '../text-encoding.js';
import { withProgress } from './progress-bar.js';
import { openAddress, openLatest, type Source } from './stored-backups.js';

/**
 * Runs a command on the decrypted bytes of the backup that its arguments select.
 *
 * @returns the exit code, which is 1 for a damaged backup or an unusable directory, and 4 if reading broke off
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export async function withBackup(
  label: string,
  { operands: [path], options: { latest, identity } }: Pick<Request, 'operands' | 'options'>,
  run: (chunks: AsyncGenerator<Uint8Array, void, undefined>, signal: AbortSignal, source: Source) => Promise<void>,
): Promise<number> {
  if ((path === undefined) === (latest === undefined)) throw invalid('FILE', 'or --latest is required, but not both');
  const decrypt = identity === undefined ? undefined : await readIdentity(identity);
  const source = path === undefined ? await openLatest(latest!) : ((await openAddress(path)) ?? (await openFile(path)));
  const { stream, bytes } = source;
  using interruption = onInterruption();
  const { signal } = interruption;
  const chunks = withProgress(label, bytes, decoded(readAll(stream, { signal }), decrypt));
  try {
    await run(chunks, signal, source);
    return exitCodes.success;
  } catch (error) {
    // Ends a pending read, and erases the progress bar.
    stream.destroy();
    await chunks.return();
    if (!(error instanceof CoterieError) || error.code === 'ERR_INVALID_ARGUMENT') throw error;
    printError(signal.aborted ? `${label} was interrupted.` : `${error.code}: ${error.message}`);
    if (signal.aborted) return interruption.exitCode;
    const isUnread = error.code === 'ERR_TIMEOUT' || (stream.errored !== null && error.cause === stream.errored);
    return isUnread ? exitCodes.unavailable : exitCodes.failure;
  } finally {
    stream.destroy();
  }
}

/** The error omits the path, which may be the key itself. */
async function readIdentity(path: string): Promise<Cipher> {
  const bytes = await readFile(path).catch((error: unknown) => {
    throw invalid('--identity', `must be a readable file (${String((error as NodeJS.ErrnoException).code)})`);
  });
  return decrypterOf('--identity', documentText('--identity', bytes));
}

async function openFile(path: string): Promise<Source> {
  if (path === '-') {
    if (process.stdin.isTTY) throw invalid('FILE', 'is the terminal: redirect standard input, or pass a file name');
    return { file: path, stream: process.stdin };
  }
  const handle = await open(path).catch((error: unknown) => {
    throw invalid('FILE', `cannot be read: ${(error as Error).message}`, error);
  });
  const stats = await handle.stat();
  if (!stats.isDirectory()) return { file: path, stream: handle.createReadStream(), bytes: stats.size };
  await handle.close();
  throw invalid('FILE', `must be a backup file, not the directory '${path}'`);
}

/** Backups are often stored compressed or encrypted, and would otherwise be reported as damaged. */
async function* decoded(chunks: AsyncGenerator<Uint8Array, void>, decrypt?: Cipher): AsyncGenerator<Uint8Array> {
  const first = (await chunks.next()).value;
  if (first === undefined) return;
  if (first[0] === 0x1f && first[1] === 0x8b)
    throw invalid('FILE', 'is compressed: pipe it through gunzip, and pass - as the file');
  async function* whole(): AsyncGenerator<Uint8Array> {
    yield first!;
    yield* chunks;
  }
  if (!'age-encr'.startsWith(Buffer.from(first.subarray(0, 8)).toString())) yield* whole();
  else if (decrypt === undefined) throw invalid('--identity', 'is required, because the backup is encrypted');
  else yield* decrypt(whole());
}
