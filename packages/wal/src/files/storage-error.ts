import { CoterieError, describeThrown } from '@coterie/errors';

/** The `code` of a system error (`EIO`, `ENOSPC`, …), if it is one. */
export function systemErrorCode(error: unknown): string | undefined {
  const code = (error as { code?: unknown } | null | undefined)?.code;
  return typeof code === 'string' ? code : undefined;
}

/** Whether an operation failed because the disk or the quota is full. */
export function isOutOfSpace(error: unknown): boolean {
  const code = systemErrorCode(error);
  return code === 'ENOSPC' || code === 'EDQUOT';
}

/** Whether an operation failed because the process or the system has reached its limit of open files. */
export function isOutOfDescriptors(error: unknown): boolean {
  const code = systemErrorCode(error);
  return code === 'EMFILE' || code === 'ENFILE';
}

/** The error for an operation that a full disk, or the `reason`, prevents. It can be retried once that has passed. */
export function noSpaceError(message: string, cause?: unknown, reason?: 'file-descriptors'): CoterieError {
  return new CoterieError('ERR_NO_SPACE', { message, cause, ...(reason && { reason }) });
}

/** Wraps a failed file operation in ERR_STORAGE for the storage's caller. A CoterieError is returned unchanged. */
export function storageError(doing: string, cause: unknown): Error {
  if (cause instanceof CoterieError) return cause;
  const text = cause instanceof Error ? cause.message : describeThrown(cause);
  return new CoterieError('ERR_STORAGE', { message: `${doing}: ${text}`, cause });
}

/**
 * Like {@link storageError}, for a read of the stored state. EIO becomes ERR_CORRUPT: an unreadable sector is damage
 * just as wrong bytes are, and another member has a copy.
 */
export function readError(doing: string, cause: unknown): Error {
  if (systemErrorCode(cause) !== 'EIO') return storageError(doing, cause);
  return new CoterieError('ERR_CORRUPT', { message: `${doing}: ${(cause as Error).message}`, cause });
}
