import { CoterieError } from '@coterie/errors';
import { storageError } from '@coterie/wal';

const wrongOwner = 'this process lacks permission to access it';

/** What the system's codes mean for somebody who has just chosen a directory, and what to do. */
const troubles: Readonly<Record<string, { readonly what: string; readonly cure: string }>> = {
  EACCES: { what: wrongOwner, cure: "make this process's user its owner (chown)" },
  EPERM: { what: wrongOwner, cure: "make this process's user its owner (chown)" },
  EROFS: { what: 'it is on a file system that is mounted read-only', cure: 'mount it writable' },
  ENOTDIR: { what: 'it is a file, or below one', cure: 'move the file away' },
};

/** What keeps a data directory from being opened, with its path. Other errors are as with {@link storageError}. */
export function directoryError(dir: string, error: unknown): Error {
  if (error instanceof CoterieError && error.code !== 'ERR_STORAGE') return error;
  const system = systemErrorOf(error);
  const trouble = troubles[system?.code ?? ''];
  if (system === undefined || trouble === undefined)
    return storageError(`cannot open the data directory ${dir}`, error);
  // Whose process it is matters only where that decides.
  const user = trouble.what === wrongOwner ? process.geteuid?.() : undefined;
  const as = user === undefined ? '' : ` (as user ${user})`;
  const message = `cannot use the data directory ${dir}${as}: ${trouble.what}. Choose another directory, or ${trouble.cure}: ${system.message}`;
  return new CoterieError('ERR_STORAGE', { message, cause: error });
}

/** The error of the system under those that say what was being done. */
function systemErrorOf(error: unknown): NodeJS.ErrnoException | undefined {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ((at as NodeJS.ErrnoException).syscall !== undefined) return at;
  }
  return undefined;
}
