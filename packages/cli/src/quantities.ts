import { invalid } from '@coterie/errors';
import { timerMsMax } from '@coterie/system';
import type { OptionName, Options } from './options.js';

const units: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The longest duration that an option accepts, slightly below the longest TTL of a lease. */
const longestDays = 100_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function wholeNumber(name: string, text: string): number {
  const number = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(number))
    throw invalid(name, `must be a whole number, not '${text}'`);
  return number;
}

/** The value of a numeric option, if it was given. @throws CoterieError ERR_INVALID_ARGUMENT */
export function numberOption(options: Options, name: OptionName): number | undefined {
  const text = options[name];
  return text === undefined ? undefined : wholeNumber(`--${name}`, String(text));
}

/**
 * Parses a duration into milliseconds. The unit is required: users of etcd and Redis expect seconds, and a key that
 * lives 60 ms instead of 60 s would disappear unnoticed.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function duration(name: string, text: string): number {
  const [, number, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text) ?? [];
  if (number !== undefined && unit !== undefined) {
    const ms = Math.round(Number(number) * units[unit]!);
    if (ms <= longestDays * units['d']!) return ms;
    throw invalid(name, `must be at most ${longestDays}d, not ${text}`);
  }
  const claim = /^\d+$/.test(text)
    ? `needs a unit: ${text}s or ${text}ms`
    : `must be a duration such as 30s, not '${text}'`;
  throw invalid(name, claim);
}

/** The value of `--timeout`, or its default. @throws CoterieError ERR_INVALID_ARGUMENT */
export function requestTimeoutMs({ timeout = '10s' }: Options): number {
  const ms = duration('--timeout', /^\d+$/.test(timeout) ? `${timeout}ms` : timeout);
  if (ms === 0) throw invalid('--timeout', 'must be at least 1ms');
  if (ms > timerMsMax) throw invalid('--timeout', `must be at most ${timerMsMax}ms (about 24 days)`);
  return ms;
}

/** The value of `--consistency`. @throws CoterieError ERR_INVALID_ARGUMENT */
export function consistencyOf({ consistency = 'linearizable' }: Options): 'linearizable' | 'serializable' {
  if (consistency === 'linearizable' || consistency === 'serializable') return consistency;
  throw invalid('--consistency', 'must be linearizable or serializable');
}
