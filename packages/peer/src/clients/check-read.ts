import { invalid } from '@coterie/errors';
import { isUint8Array } from 'node:util/types';

type Check = (value: unknown) => boolean;

const flag: Check = (value) => typeof value === 'boolean';
const whole: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const text: Check = (value) => typeof value === 'string';
const key: Check = (value) => typeof value === 'string' && value.length <= 1 << 16;
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value);
const oneOf =
  (...values: readonly unknown[]): Check =>
  (value) =>
    values.includes(value);
const listOf =
  (check: Check, most: number): Check =>
  (value) =>
    Array.isArray(value) && value.length <= most && value.every(check);
const shape =
  (fields: Readonly<Record<string, Check>>): Check =>
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(fields).every(([name, check]) => check((value as Record<string, unknown>)[name]));

const range = shape({ start: key, end: optional(key) });
const freshness = {
  consistency: oneOf('linearizable', 'serializable', 'lease'),
  revision: optional(whole),
  minRevision: optional(whole),
};

/** The required shape of each request. An authenticated client may still run another build. */
const requests = {
  get: shape({ ...freshness, key }),
  range: shape({
    ...{ ...freshness, range, limit: whole, reverse: flag, keysOnly: flag, countOnly: flag },
    ...{ keys: optional(listOf(key, 1 << 20)), ttl: optional(flag) },
  }),
  versions: shape({ ...freshness, key, limit: (value) => whole(value) && value !== 0 }),
  iterate: shape({ range, reverse: flag, revision: optional(whole) }),
  watch: shape({
    ranges: listOf(range, 1 << 16),
    fromRevision: optional(whole),
    minRevision: optional(whole),
    prev: flag,
    only: optional(oneOf('put', 'delete')),
    initial: flag,
    progress: flag,
    overflow: oneOf('resume', 'error'),
  }),
  backup: shape({ consistency: freshness.consistency }),
  transferLeadership: shape({ to: optional(text) }),
  lease: shape({ id: whole }),
  session: shape({ nonce: optional(text) }),
  submit: shape({ commands: listOf(isUint8Array, 1 << 16) }),
} as const;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkRead(method: keyof typeof requests, request: unknown): void {
  if (!requests[method](request)) throw invalid('request', `of '${method}' is not what this member understands`);
}
