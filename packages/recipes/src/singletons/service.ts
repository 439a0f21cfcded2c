import { CoterieError } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import type { Sessions } from '../kernel/sessions.js';
import type { Answer } from './answer.js';

/** What a caller wants. */
export interface Request {
  readonly method: string;
  readonly args?: unknown;
  readonly by: string;
  /**
   * The leader that has begun with it, by its token: nobody else will ever. It says so before it runs the method, so a
   * call is never run twice.
   */
  readonly begun?: number;
}

/**
 * What lies in the store for a call, all of it below one prefix: the request and its answer go with the caller's
 * session, the sign that somebody works on it with that of the leader.
 */
export type CallRecord = Request | Answer | true;

/** Where a service lies. */
export interface Service {
  readonly kv: Kv<string, CallRecord>;
  readonly sessions: Sessions;
  /** The name that the application gave it. */
  readonly id: string;
  /** For messages. */
  readonly name: string;
  /** Of all its calls. */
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

/** The error of a caller whose leader was lost while it worked on the call. */
export function leaderLost(service: string, method: string): CoterieError<'ERR_LEADER_LOST'> {
  const message = `${service}: its leader was lost while it ran '${method}', which may or may not have taken effect`;
  return new CoterieError('ERR_LEADER_LOST', { message, outcome: 'unknown' });
}

/** A wait that ends says nothing of what was asked for. */
export function asUnknown(error: unknown): unknown {
  if (!(error instanceof CoterieError) || (error.code !== 'ERR_TIMEOUT' && error.code !== 'ERR_ABORTED')) return error;
  return new CoterieError(error.code, { message: error.message, cause: error.cause, outcome: 'unknown' });
}
