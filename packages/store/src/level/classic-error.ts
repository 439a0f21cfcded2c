import { CoterieError } from '@coterie/errors';
import { isBusy, lacksDescriptor, retryWhileBusy } from '@coterie/system';
import { existsSync } from 'node:fs';

/**
 * Converts an error of classic-level to a CoterieError.
 *
 * @param directory the directory being opened, for the message
 */
export function levelError(what: string, error: unknown, directory?: string): Error {
  const code = codeOf(error);
  const cause = codeOf((error as { cause?: unknown }).cause);
  const message = `${what}: ${String((error as { cause?: unknown }).cause ?? error)}`;
  if (cause === 'LEVEL_LOCKED' && !systemRefusesLocks(message)) {
    const text = `the store in ${directory ?? 'this directory'} is already open, in this process or in another one`;
    return new CoterieError('ERR_DATA_DIR_IN_USE', { message: text, cause: error });
  }
  if (code === 'LEVEL_CORRUPTION' || cause === 'LEVEL_CORRUPTION')
    return new CoterieError('ERR_CORRUPT', { message, cause: error });
  // With a cause, this code means that opening failed.
  if (code?.endsWith('_NOT_OPEN') === true && cause === undefined)
    return new CoterieError('ERR_CLOSED', { message, cause: error });
  return new CoterieError('ERR_STORAGE', { message, cause: error });
}

const unreadableText = /: (Input\/output|I\/O) error$|IO error: .*[\\/]\d+\.(ldb|sst)$/;

/**
 * As {@link levelError}, but an I/O error counts as damage: see `readError`. The system error is available only as text
 * from the C library (glibc and macOS, or musl). On Windows, a failed read of a table names the file and no reason,
 * whereas a failure to open it has a reason, in the system's language.
 */
export function levelReadError(error: unknown): Error {
  const shown = levelError('cannot read', error);
  const { message } = shown;
  const unreadable = (shown as CoterieError).code === 'ERR_STORAGE' && unreadableText.test(message);
  return unreadable ? new CoterieError('ERR_CORRUPT', { message, cause: error }) : shown;
}

/**
 * Whether opening failed because another program has LevelDB's `LOCK` or `CURRENT` open. Only Windows has these texts.
 */
export function isOpenBlocked(error: unknown): boolean {
  return /IO error: (RenameFile|LockFile) /.test(String((error as { cause?: unknown }).cause));
}

/**
 * Whether a read could not open an existing table on Windows. The reason is in the system's language, so any one counts
 * as busy.
 */
export function isTableBusy(error: unknown): boolean {
  if (process.platform !== 'win32') return false;
  // The table could not be opened for its verification.
  if (isBusy((error as Error).cause)) return true;
  const table = /IO error: (.*\.(?:ldb|sst)): /.exec((error as Error).message)?.[1];
  return table !== undefined && existsSync(table);
}

/** Whether a read could not open a table for a transient reason: it is busy, or no file descriptor is left. */
export function cannotOpenYet(error: unknown): boolean {
  return isTableBusy(error) || lacksDescriptor(error);
}

const busyTableWaitMs = 60_000;

/**
 * Retries a read while its table is busy. LevelDB opens a table at its first read and does not cache the error, whereas
 * apply could not continue after it.
 *
 * @throws CoterieError
 */
export function retryRead<T>(read: () => Promise<T>): Promise<T> {
  return retryWhileBusy(read, isTableBusy, busyTableWaitMs).catch((error: unknown) => {
    throw error instanceof CoterieError ? error : levelReadError(error);
  });
}

/**
 * classic-level uses one code for a held lock and for a failure to lock (ENOLCK on a network file system without its
 * lock service, ENOTSUP, EIO). The system's reason is at the end of the message.
 */
function systemRefusesLocks(message: string): boolean {
  if (!message.includes('IO error: lock ')) return false;
  const said = message.slice(message.lastIndexOf(': ') + 2);
  return !/^(already held by process|Resource temporarily unavailable|Permission denied)/.test(said);
}

function codeOf(error: unknown): string | undefined {
  return typeof error === 'object' && error !== null ? (error as { code?: string }).code : undefined;
}

/** Passes a promise's result to a callback, and its error as a CoterieError. @param none the value after an error */
export function settle<T>(
  promise: Promise<T>,
  what: string,
  none: T,
  done: (error: Error | undefined, value: T) => void,
): void {
  promise.then(
    (value) => done(undefined, value),
    (error: unknown) => done(error instanceof CoterieError ? error : levelError(what, error), none),
  );
}
