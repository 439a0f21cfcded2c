import { CoterieError, type ErrorCode } from '@coterie/errors';

/** The gRPC status codes in use, each with the HTTP status that etcd's JSON API answers it with. */
const statuses = {
  Unknown: [2, 500],
  InvalidArgument: [3, 400],
  DeadlineExceeded: [4, 504],
  NotFound: [5, 404],
  PermissionDenied: [7, 403],
  ResourceExhausted: [8, 429],
  FailedPrecondition: [9, 412],
  Aborted: [10, 409],
  OutOfRange: [11, 400],
  Unimplemented: [12, 501],
  Internal: [13, 500],
  Unavailable: [14, 503],
  DataLoss: [15, 500],
  Unauthenticated: [16, 401],
} as const;

type StatusName = keyof typeof statuses;

/** The failure of a call, as the client receives it. */
export class StatusError extends Error {
  readonly status: StatusName;
  readonly code: number;
  readonly httpStatus: number;

  constructor(status: StatusName, message: string) {
    super(message);
    this.status = status;
    [this.code, this.httpStatus] = statuses[status];
  }
}

/** Clients recognize an error by its exact text, so nothing may be added to these. */
const etcdErrors = {
  emptyKey: ['InvalidArgument', 'key is not provided'],
  keyNotFound: ['InvalidArgument', 'key not found'],
  valueProvided: ['InvalidArgument', 'value is provided'],
  leaseProvided: ['InvalidArgument', 'lease is provided'],
  tooManyOps: ['InvalidArgument', 'too many operations in txn request'],
  duplicateKey: ['InvalidArgument', 'duplicate key given in txn request'],
  invalidSort: ['InvalidArgument', 'invalid sort option'],
  tooLarge: ['InvalidArgument', 'request is too large'],
  compacted: ['OutOfRange', 'mvcc: required revision has been compacted'],
  futureRevision: ['OutOfRange', 'mvcc: required revision is a future revision'],
  noSpace: ['ResourceExhausted', 'mvcc: database space exceeded'],
  tooManyRequests: ['ResourceExhausted', 'too many requests'],
  leaseNotFound: ['NotFound', 'requested lease not found'],
  leaseExists: ['FailedPrecondition', 'lease already exists'],
  leaseTtlTooLarge: ['OutOfRange', 'too large lease TTL'],
  peerUrlExists: ['FailedPrecondition', 'Peer URLs already exists'],
  badMemberUrls: ['InvalidArgument', 'given member URLs are invalid'],
  memberNotFound: ['NotFound', 'member not found'],
  notLearner: ['FailedPrecondition', 'can only promote a learner member'],
  learnerNotReady: ['FailedPrecondition', 'can only promote a learner member which is in sync with leader'],
  badTransferee: ['FailedPrecondition', 'bad leader transferee'],
  notLeader: ['FailedPrecondition', 'not leader'],
  userEmpty: ['InvalidArgument', 'user name is empty'],
  authFailed: ['InvalidArgument', 'authentication failed, invalid user ID or password'],
  authNotEnabled: ['FailedPrecondition', 'authentication is not enabled'],
  invalidToken: ['Unauthenticated', 'invalid auth token'],
  permissionDenied: ['PermissionDenied', 'permission denied'],
  noLeader: ['Unavailable', 'no leader'],
  stopped: ['Unavailable', 'server stopped'],
  timeout: ['Unavailable', 'request timed out'],
  unhealthy: ['Unavailable', 'unhealthy cluster'],
  corrupt: ['DataLoss', 'corrupt cluster'],
} as const satisfies Record<string, readonly [StatusName, string]>;

/** An error that etcd defines. */
export function etcdError(name: keyof typeof etcdErrors): StatusError {
  const [status, text] = etcdErrors[name];
  return new StatusError(status, `etcdserver: ${text}`);
}

/** An error for which etcd has no text. */
export function gatewayError(status: StatusName, text: string): StatusError {
  return new StatusError(status, `coterie: ${text}`);
}

const equivalents: Partial<Record<ErrorCode, keyof typeof etcdErrors>> = {
  ERR_COMPACTED: 'compacted',
  ERR_FUTURE_REVISION: 'futureRevision',
  ERR_LEASE_NOT_FOUND: 'leaseNotFound',
  ERR_LEASE_EXISTS: 'leaseExists',
  ERR_TOO_MANY_OPS: 'tooManyOps',
  ERR_DUPLICATE_KEY: 'duplicateKey',
  ERR_OVERLOADED: 'tooManyRequests',
  ERR_NO_SPACE: 'noSpace',
  ERR_PERMISSION: 'permissionDenied',
  ERR_NO_LEADER: 'noLeader',
  ERR_TIMEOUT: 'timeout',
  ERR_ABORTED: 'timeout',
  ERR_SESSION_EXPIRED: 'timeout',
  ERR_CLOSED: 'stopped',
  ERR_REMOVED: 'stopped',
  ERR_STORAGE: 'stopped',
};

/** Translates any failure into the status that etcd reports for it. */
export function statusOf(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  if (!(error instanceof CoterieError)) return gatewayError('Internal', String(error));
  const equivalent = equivalents[error.code];
  if (equivalent !== undefined) return etcdError(equivalent);
  switch (error.code) {
    case 'ERR_INVALID_ARGUMENT':
    case 'ERR_TOO_LARGE':
      return gatewayError('InvalidArgument', error.message);
    case 'ERR_CONFLICT':
    case 'ERR_FEATURE_LEVEL':
      return gatewayError('FailedPrecondition', error.message);
    case 'ERR_CORRUPT':
      if (error.reason === 'second-cluster') return gatewayError('FailedPrecondition', error.message);
      // During a rebuild, another member can serve the call.
      return error.retryable ? gatewayError('Unavailable', error.message) : etcdError('corrupt');
    default:
      return gatewayError('Unknown', error.message);
  }
}
