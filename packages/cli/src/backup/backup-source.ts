import { CoterieError, invalid } from '@coterie/errors';
import { readAll } from '@coterie/mvcc';
import { open } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { exitCodes, printError } from '../errors.js';
import { onInterruption } from '../system-process.js';
import { withProgress } from './progress-bar.js';

/**
 * Runs a command on the bytes of a backup file or of standard input.
 *
 * @returns the exit code, which is 1 for a damaged backup or an unusable directory
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export async function withBackup(
  label: string,
  path: string,
  run: (chunks: AsyncGenerator<Uint8Array, void, undefined>, signal: AbortSignal) => Promise<void>,
): Promise<number> {
  const { stream, bytes } = await openSource(path);
  using interruption = onInterruption();
  const { signal } = interruption;
  const chunks = withProgress(label, bytes, refusingGzip(readAll(stream, { signal })));
  try {
    await run(chunks, signal);
    return exitCodes.success;
  } catch (error) {
    // Ends a pending read, and erases the progress bar.
    stream.destroy();
    await chunks.return();
    if (!(error instanceof CoterieError) || error.code === 'ERR_INVALID_ARGUMENT') throw error;
    printError(signal.aborted ? `${label} was interrupted.` : `${error.code}: ${error.message}`);
    return signal.aborted ? interruption.exitCode : exitCodes.failure;
  } finally {
    stream.destroy();
  }
}

async function openSource(path: string): Promise<{ readonly stream: Readable; readonly bytes?: number }> {
  if (path === '-') {
    if (process.stdin.isTTY) throw invalid('FILE', 'is the terminal: redirect standard input, or pass a file name');
    return { stream: process.stdin };
  }
  const handle = await open(path).catch((error: unknown) => {
    throw invalid('FILE', `cannot be read: ${(error as Error).message}`, error);
  });
  const stats = await handle.stat();
  if (!stats.isDirectory()) return { stream: handle.createReadStream(), bytes: stats.size };
  await handle.close();
  throw invalid('FILE', `must be a backup file, not the directory '${path}'`);
}

/** Backups are often stored compressed, and would otherwise be reported as damaged. */
async function* refusingGzip(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let first = true;
  for await (const chunk of chunks) {
    if (first && chunk[0] === 0x1f && chunk[1] === 0x8b)
      throw invalid('FILE', 'is compressed: pipe it through gunzip, and pass - as the file');
    first = false;
    yield chunk;
  }
}
