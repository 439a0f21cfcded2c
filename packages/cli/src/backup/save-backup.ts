import type { Call } from '../command.js';
import { exitCodes, fail, printError } from '../errors.js';
import { onInterruption } from '../system-process.js';
import { openTarget, type BackupTarget } from './backup-target.js';
import { withProgress } from './progress-bar.js';
import { summaryText, verified, type Summary } from './verify.js';

type Write = (chunks: AsyncIterable<Uint8Array>, expectedBytes?: number) => Promise<Summary>;

/** Verifies and stores the backup that `produce` writes, and prints its summary. @returns the exit code */
export async function saveBackup(
  { operands: [file = ''], out }: Call,
  produce: (write: Write, signal: AbortSignal) => Promise<Summary>,
): Promise<number> {
  using interruption = onInterruption();
  await using target = await openTarget(file);
  const { signal } = interruption;
  try {
    const write: Write = (chunks, bytes) => verified(withProgress('Backing up', bytes, copiedTo(target, chunks)));
    const summary = await produce(write, signal);
    await target.commit();
    const text = `Backed up ${summaryText(summary)}`;
    if (target.isStandardOutput) printError(`${text}.`);
    else await out.line([`${text} to ${file}.`], { file, ...summary });
    return exitCodes.success;
  } catch (error) {
    if (!signal.aborted) throw error;
    return fail('The backup was interrupted.', interruption.exitCode);
  }
}

async function* copiedTo(target: BackupTarget, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    await target.write(chunk);
    yield chunk;
  }
}
