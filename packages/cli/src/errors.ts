import { CoterieError, type ErrorCode } from '@coterie/errors';
import { escapeControls } from './text-encoding.js';

/** `failure` is a negative answer: something was not found, or a comparison failed. */
export const exitCodes = { success: 0, failure: 1, usage: 2, denied: 3, unavailable: 4 } as const;

/** Any other error is `unavailable`. */
const exitCodeOfError: Partial<Record<ErrorCode, number>> = {
  ERR_LEASE_NOT_FOUND: exitCodes.failure,
  ERR_COMPACTED: exitCodes.failure,
  ERR_FUTURE_REVISION: exitCodes.failure,
  ERR_CONFLICT: exitCodes.failure,
  ERR_INVALID_ARGUMENT: exitCodes.usage,
  ERR_TOO_LARGE: exitCodes.usage,
  ERR_TOO_MANY_OPS: exitCodes.usage,
  ERR_DUPLICATE_KEY: exitCodes.usage,
  ERR_NOT_A_NUMBER: exitCodes.usage,
  ERR_UNAUTHENTICATED: exitCodes.denied,
  ERR_PERMISSION: exitCodes.denied,
  ERR_NO_SPACE: exitCodes.denied,
};

const remedies: Partial<Record<ErrorCode, string>> = {
  ERR_LEASE_NOT_FOUND: "'coterie lease list' shows the existing leases",
  ERR_COMPACTED: 'omit --revision, or watch with --initial',
  ERR_FUTURE_REVISION: 'omit --revision to read the current state',
  ERR_CONFLICT: 'review the current state before you retry',
  ERR_TOO_LARGE: 'split it into smaller parts',
  ERR_TOO_MANY_OPS: 'split it into smaller parts',
  ERR_UNAUTHENTICATED: 'check COTERIE_SECRET or --secret-file, --name, and the TLS files',
  ERR_PERMISSION: "grant access in the members' 'clients' option, or use another --name",
  ERR_NO_SPACE: 'delete keys, free disk space or raise the quota',
  ERR_NO_LEADER: 'check --urls, and that a majority of the members is running',
  ERR_FEATURE_LEVEL: 'upgrade all members first',
  ERR_TIMEOUT: 'try a longer --timeout',
  ERR_LISTEN: 'stop the process that uses this address, or choose another one',
  ERR_LOCK_LOST: 'check what the command did before you run it again',
};

const serveInstead =
  "run the member with 'coterie serve --data-dir DIR' (docs/operations/recovery.md#the-application-cannot-start)";

function remedyOf(error: CoterieError): string | undefined {
  if (error.code === 'ERR_NO_LEADER' && error.reason === 'no-shared-peer')
    return `check that the application is running. If it cannot start, ${serveInstead}`;
  if (error.code === 'ERR_INVALID_ARGUMENT' && error.reason === 'no-shared-peer')
    return `pass --urls for a member that runs. If its application cannot start, ${serveInstead}`;
  // The limit on a stall is fixed.
  if (error.code === 'ERR_TIMEOUT' && error.reason === 'stalled') return 'check the storage and its connection';
  return remedies[error.code];
}

/** Prints one line with the error code and a remedy. @returns the exit code */
export function report(error: unknown, command: string | undefined): number {
  if (!(error instanceof CoterieError))
    return fail(error instanceof Error ? error.message : String(error), exitCodes.unavailable);
  const unknown = error.outcome === 'unknown';
  const help = `see 'coterie help${command === undefined ? '' : ` ${command}`}'`;
  const remedy = unknown
    ? 'the write may have been applied: check before you retry'
    : (remedyOf(error) ?? (error.code === 'ERR_INVALID_ARGUMENT' ? help : 'see docs/errors.md'));
  printError(`${error.code}: ${error.message.replace(/[.\s]+$/, '')}; ${remedy}`);
  return unknown ? exitCodes.unavailable : (exitCodeOfError[error.code] ?? exitCodes.unavailable);
}

/** Reports why a command ends. @returns the exit code */
export function fail(message: string, exitCode: number = exitCodes.failure): number {
  printError(message);
  return exitCode;
}

/** Prints one line on standard error. */
export function printError(text: string): void {
  process.stderr.write(`${escapeControls(text.replaceAll(/\s*\n\s*/g, ' '))}\n`);
}
