import { invalid } from '@coterie/errors';
import { shown } from '@coterie/kv';
import { checkSecretText } from '@coterie/transport-ws/parts';

/** Checks one secret or a pair for rotation. The error never contains a secret. */
export function checkedSecrets(argument: string, given: unknown): readonly string[] {
  if (given === undefined) return [];
  const secrets: readonly unknown[] = Array.isArray(given) ? given : [given];
  if (secrets.length < 1 || secrets.length > 2)
    throw invalid(
      argument,
      `must be one secret, or a list of the new and the old one, not a list of ${secrets.length}`,
    );
  if (secrets.some((secret) => typeof secret !== 'string' || secret.length < 16))
    throw invalid(argument, "must be a string of 16 characters or more (32 with tls: 'secret'): run `coterie secret`");
  if (secrets.some((secret) => (secret as string).trim() === ''))
    throw invalid(argument, 'is only white space: use a secret from `coterie secret`');
  for (const secret of secrets) checkSecretText(argument, secret as string);
  return secrets as readonly string[];
}

export function checkBoolean(argument: string, value: unknown): void {
  if (value !== undefined && typeof value !== 'boolean')
    throw invalid(argument, `must be a boolean, not ${shown(value)}`);
}

export function isWhole(value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max;
}

/** Numbers often come from environment variables, which are strings. */
export function numberHint(value: unknown): string {
  return typeof value === 'string' && /^\d+$/.test(value) ? ': make it a number with Number()' : '';
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** More voters would slow every commit for no gain in safety (etcd advises at most 7). */
export const votersMax = 9;
