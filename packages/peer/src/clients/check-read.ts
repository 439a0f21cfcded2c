import { invalid } from '@coterie/errors';
import { isUint8Array } from 'node:util/types';
import { flag, listOf, oneOf, optional, shape, text, whole, type Check } from '../options/shapes.js';

const key: Check = (value) => typeof value === 'string' && value.length <= 1 << 16;
const range = shape({ start: key, end: optional(key) });
const freshness = {
  consistency: oneOf('linearizable', 'serializable', 'lease'),
  revision: optional(whole),
  minRevision: optional(whole),
};

const scan = { range, limit: whole, reverse: flag, keysOnly: flag, countOnly: flag };

/** The required shape of each request. An authenticated client may still run another build. */
const requests = {
  get: shape({ ...freshness, key }),
  range: shape({ ...freshness, ...scan, keys: optional(listOf(key, 1 << 20)), ttl: optional(flag) }),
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
