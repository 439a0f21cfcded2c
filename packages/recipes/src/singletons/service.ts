import { CoterieError, hasCode } from '@coterie/errors';
import type { Kv, Logger } from '@coterie/kv';
import { afterUserCode } from '../kernel/errors.js';
import type { Sessions } from '../kernel/sessions.js';
import type { Answer } from './answer.js';

/** A stored call. */
export interface Request {
  readonly method: string;
  readonly args?: unknown;
  readonly by: string;
  /** The token of the leader that has started the call. It is written before the method runs, so no call runs twice. */
  readonly begun?: number;
}

/**
 * The values under a call's prefix. The request and the answer are attached to the caller's session, and the `serving`
 * marker to the leader's.
 */
export type CallRecord = Request | Answer | true;

/** The keys and dependencies of a service. */
export interface Service {
  readonly kv: Kv<string, CallRecord>;
  readonly sessions: Sessions;
  readonly logger: Logger | undefined;
  /** The name that the application gave it. */
  readonly id: string;
  /** For messages. */
  readonly name: string;
  /** The prefix of all its calls. */
  readonly prefix: string;
}

/** The keys of a call. */
export function keysOf(
  { prefix }: Service,
  id: string,
): { all: string; request: string; serving: string; answer: string } {
  const all = `${prefix}${id}/`;
  return { all, request: `${all}request`, serving: `${all}serving`, answer: `${all}answer` };
}

/** The error for a call whose leader was lost while running it. */
export function leaderLost(service: string, method: string): CoterieError<'ERR_LEADER_LOST'> {
  const message = `${service}: its leader was lost while it ran '${method}', which may or may not have taken effect`;
  return new CoterieError('ERR_LEADER_LOST', { message, outcome: 'unknown' });
}

/** The error of a call whose method may have started. */
export function asUnknown(error: unknown): unknown {
  if (!hasCode(error, 'ERR_TIMEOUT', 'ERR_ABORTED')) return afterUserCode(error);
  return new CoterieError(error.code, { message: error.message, cause: error.cause, outcome: 'unknown' });
}
