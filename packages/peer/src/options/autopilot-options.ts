import { invalid } from '@coterie/errors';
import { checkOptionNames, shown } from '@coterie/kv';
import { isObject, isWhole, votersMax } from './value-checks.js';

/**
 * Settings of autopilot, which maintains the set of voters. Give all members the same. See
 * `docs/operations/cluster-formation.md`.
 */
export interface AutopilotOptions {
  /** The wanted number of voters, 1 to 9. Default 3, or 5 in a cluster of seven or more members. */
  voters?: number | undefined;
  /** Autopilot never reduces the voters below this number. Default: `voters` if set, otherwise 3. */
  minVoters?: number | undefined;
  /** A member that is silent for this many ms is replaced or removed. Default 30,000. */
  deadAfterMs?: number | undefined;
}

/** {@link AutopilotOptions} with their defaults. */
export interface AutopilotSettings {
  /** Undefined if it depends on the cluster's size. */
  readonly voters: number | undefined;
  readonly minVoters: number;
  readonly deadAfterMs: number;
}

const known: Readonly<Record<keyof AutopilotOptions, true>> = { voters: true, minVoters: true, deadAfterMs: true };

/**
 * @param byDefault whether autopilot is on without the option
 * @returns undefined if autopilot is off
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function autopilotSettings(given: unknown, byDefault: boolean): AutopilotSettings | undefined {
  if (given === false || (given === undefined && !byDefault)) return undefined;
  const options = given === true || given === undefined ? {} : given;
  if (!isObject(options))
    throw invalid('autopilot', `must be true, false or an object such as { voters: 5 }, not ${shown(given)}`);
  checkOptionNames('autopilot.', options, known);
  const whole = (name: keyof AutopilotOptions, max: number): number | undefined => {
    const value = options[name];
    if (value === undefined || isWhole(value, 1, max)) return value;
    throw invalid(`autopilot.${name}`, `must be a whole number from 1 to ${max}, not ${shown(value)}`);
  };
  const voters = whole('voters', votersMax);
  const minVoters = whole('minVoters', votersMax) ?? voters ?? 3;
  if (voters !== undefined && minVoters > voters)
    throw invalid('autopilot.minVoters', `must not exceed autopilot.voters (${voters}), but is ${minVoters}`);
  return { voters, minVoters, deadAfterMs: whole('deadAfterMs', Number.MAX_SAFE_INTEGER) ?? 30_000 };
}
