import { invalidWrite } from '@coterie/errors';
import { checkInteger } from '../../kernel/numbers.js';
import { httpTarget, type HttpTarget } from './http-check.js';

/** Timing and thresholds of an `http`, `tcp` or `fn` check. A probe is one run of the check. */
export interface ProbeOptions {
  /** Time from the end of one probe to the start of the next, in ms. Default: 5,000. */
  intervalMs?: number | undefined;
  /** A probe that takes longer than this fails, in ms. Default: 1,000. */
  timeoutMs?: number | undefined;
  /** Consecutive better results that improve the status, 1 to 1,000. The first result counts at once. Default: 2. */
  rise?: number | undefined;
  /** Consecutive worse results that lower the status, 1 to 1,000. Default: 3. */
  fall?: number | undefined;
}

/**
 * A health check. The process that registered the instance runs it.
 *
 * - `http` sends a GET request. Status 200 to 299 passes, 429 is a warning, and any other status is critical. Redirects
 *   are not followed, the body is not read, and no proxy is used.
 * - `tcp` passes when `port` on the instance's address accepts a connection.
 * - `fn` is critical if the function throws or returns `false` or `'critical'`, and a warning if it returns
 *   `'warning'`. Any other result passes.
 * - `ttl` passes for `ttlMs` after registration and after each `setStatus('passing')`.
 */
export type Check =
  | ({
      type: 'http';
      /** An http or https URL, or a path on the instance. `user:password@` is sent as basic authentication. */
      url: string;
      /** For https: the PEM certificates to trust instead of the default CAs of Node.js. */
      ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined;
    } & ProbeOptions)
  | ({ type: 'tcp'; port: number } & ProbeOptions)
  | ({ type: 'fn'; fn: (opts: { signal: AbortSignal }) => unknown } & ProbeOptions)
  | { type: 'ttl'; ttlMs: number };

/** The result of a probe. */
export type Verdict = 'passing' | 'warning' | 'critical';

/** A check that runs periodically. */
export interface Probe {
  readonly intervalMs: number;
  readonly timeoutMs: number;
  readonly rise: number;
  readonly fall: number;
  readonly how:
    | HttpTarget
    | { readonly type: 'tcp'; readonly port: number }
    | { readonly type: 'fn'; readonly fn: (opts: { signal: AbortSignal }) => unknown };
}

/** A check that expects heartbeats. */
export interface HeartbeatCheck {
  readonly ttlMs: number;
}

/** A validated check with its defaults filled in. */
export type ReadyCheck = Probe | HeartbeatCheck;

const probeNames = ['type', 'intervalMs', 'timeoutMs', 'rise', 'fall'];
/** The options of each type of check. */
const namesOf: ReadonlyMap<unknown, readonly string[]> = new Map([
  ['http', [...probeNames, 'url', 'ca']],
  ['tcp', [...probeNames, 'port']],
  ['fn', [...probeNames, 'fn']],
  ['ttl', ['type', 'ttlMs']],
]);
const checksMax = 16;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checksOf(checks: readonly Check[], base: string): readonly ReadyCheck[] {
  if (!Array.isArray(checks) || checks.length > checksMax)
    throw invalidWrite('checks', `must be an array of at most ${checksMax} checks`);
  return checks.map((check: Check, at) => checkOf(check, `checks[${at}]`, base));
}

function checkOf(check: Check, argument: string, base: string): ReadyCheck {
  const count = (name: string, value: number, most: number): number => {
    checkInteger(`${argument}.${name}`, value, 1, most);
    return value;
  };
  const duration = (name: string, value: number): number => {
    if (value === Infinity || (Number.isInteger(value) && value >= 1)) return value;
    throw invalidWrite(`${argument}.${name}`, 'must be a positive integer or Infinity');
  };
  if (typeof check !== 'object' || check === null) throw invalidWrite(argument, 'must be an object');
  const names = namesOf.get(check.type);
  if (names === undefined) throw invalidWrite(`${argument}.type`, "must be 'http', 'tcp', 'ttl' or 'fn'");
  for (const name in check)
    if (!names.includes(name))
      throw invalidWrite(`${argument}.${name}`, `is not an option of ${check.type} checks: use ${names.join(', ')}`);
  if (check.type === 'ttl') return { ttlMs: duration('ttlMs', check.ttlMs) };
  const { intervalMs = 5_000, timeoutMs = 1_000, rise = 2, fall = 3 } = check;
  const timing = {
    intervalMs: duration('intervalMs', intervalMs),
    timeoutMs: duration('timeoutMs', timeoutMs),
    rise: count('rise', rise, 1_000),
    fall: count('fall', fall, 1_000),
  };
  switch (check.type) {
    case 'http':
      return { ...timing, how: httpTarget(check, argument, base) };
    case 'tcp':
      return { ...timing, how: { type: 'tcp', port: count('port', check.port, 65_535) } };
    case 'fn':
      if (typeof check.fn !== 'function') throw invalidWrite(`${argument}.fn`, 'must be a function');
      return { ...timing, how: { type: 'fn', fn: check.fn } };
  }
}
