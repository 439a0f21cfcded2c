import { CoterieError } from '@coterie/errors';
import { storageError } from '@coterie/wal';

const wrongOwner = 'this process lacks permission to access it';

/** The meaning and remedy of each system error code. */
const explanations: Readonly<Record<string, { readonly what: string; readonly remedy: string }>> = {
  EACCES: { what: wrongOwner, remedy: "make this process's user its owner (chown)" },
  EPERM: { what: wrongOwner, remedy: "make this process's user its owner (chown)" },
  EROFS: { what: 'it is on a file system that is mounted read-only', remedy: 'mount it writable' },
  ENOTDIR: { what: 'it is a file, or below one', remedy: 'move the file away' },
};

/** Explains why a data directory cannot be opened. Other errors go through {@link storageError}. */
export function directoryError(dir: string, error: unknown): Error {
  if (error instanceof CoterieError && error.code !== 'ERR_STORAGE') return error;
  const system = systemErrorOf(error);
  const explanation = explanations[system?.code ?? ''];
  if (system === undefined || explanation === undefined)
    return storageError(`cannot open the data directory ${dir}`, error);
  // The process's user matters only for permission errors.
  const user = explanation.what === wrongOwner ? process.geteuid?.() : undefined;
  const as = user === undefined ? '' : ` (as user ${user})`;
  const message = `cannot use the data directory ${dir}${as}: ${explanation.what}. Choose another directory, or ${explanation.remedy}: ${system.message}`;
  return new CoterieError('ERR_STORAGE', { message, cause: error });
}

/** Finds the system error in a chain of causes. */
function systemErrorOf(error: unknown): NodeJS.ErrnoException | undefined {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ((at as NodeJS.ErrnoException).syscall !== undefined) return at;
  }
  return undefined;
}
