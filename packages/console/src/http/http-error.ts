import { CoterieError, type ErrorCode } from '@coterie/errors';

/** A refusal with its HTTP status. The page shows the message. */
export class HttpError extends Error {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, message: string, headers: Readonly<Record<string, string>> = {}) {
    super(message);
    this.status = status;
    this.headers = headers;
  }
}

const statuses: Partial<Record<ErrorCode, number>> = {
  ERR_INVALID_ARGUMENT: 400,
  ERR_PERMISSION: 403,
  ERR_CONFLICT: 409,
  ERR_FEATURE_LEVEL: 409,
  ERR_TOO_LARGE: 413,
  ERR_NO_SPACE: 507,
};

/** Undefined for an unexpected error, whose message may not be meant for the user. */
export function httpErrorOf(error: unknown): HttpError | undefined {
  if (error instanceof HttpError) return error;
  if (!(error instanceof CoterieError)) return undefined;
  const warning = error.outcome === 'unknown' ? '. The change may still be applied: check before you retry.' : '';
  return new HttpError(statuses[error.code] ?? 503, error.message + warning);
}
