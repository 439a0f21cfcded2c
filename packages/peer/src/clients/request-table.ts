import { invalid } from '@coterie/errors';
import type { GetRequest, IterateRequest, RangeRequest, WatchRequest } from '@coterie/kv';
import { keyAlone, type KeyRange } from '@coterie/kv/commands';
import { pieceBytesMax, type SubscribersRequest } from '@coterie/kv/parts';
import { isUint8Array } from 'node:util/types';
import { flag, listOf, oneOf, optional, shape, text, whole, type Check } from '../options/shapes.js';
import { rangeOfChannels } from './feed-guard.js';
import type { Rights } from './rights.js';

const key: Check = (value) => typeof value === 'string' && value.length <= 1 << 16;
const range = shape({ start: key, end: optional(key) });
const freshness = {
  consistency: oneOf('linearizable', 'serializable', 'lease'),
  revision: optional(whole),
  minRevision: optional(whole),
};

const scan = { range, limit: whole, reverse: flag, keysOnly: flag, countOnly: flag };
const start = { fromRevision: optional(whole) };
const events = { prev: flag, only: optional(oneOf('put', 'delete')), initial: flag, progress: flag };
const watch = { ranges: listOf(range, 1 << 16), ...start, ...events, overflow: oneOf('resume', 'error') };

const piece: Check = (value) => isUint8Array(value) && value.length <= pieceBytesMax;

const itsKey = (request: GetRequest): KeyRange[] => [keyAlone(request.key)];
const itsKeys = (request: RangeRequest): KeyRange[] => request.keys?.map(keyAlone) ?? [request.range];
const itsChannels = ({ name, prefix }: SubscribersRequest): KeyRange[] => [rangeOfChannels(name, prefix)];
const allKeys = (): KeyRange[] => [{ start: '' }];
/** The handler authorizes these calls, because that needs the store's state or another role. */
const byHandler = (): KeyRange[] => [];

/**
 * For each call, the required shape of its request, and the keys that the client must be allowed to read. An
 * authenticated client may still run another build.
 */
const requests = {
  get: [shape({ ...freshness, key }), itsKey],
  range: [shape({ ...freshness, ...scan, keys: optional(listOf(key, 1 << 20)), ttl: optional(flag) }), itsKeys],
  versions: [shape({ ...freshness, key, limit: (value) => whole(value) && value !== 0 }), itsKey],
  iterate: [shape({ range, reverse: flag, revision: optional(whole) }), (request: IterateRequest) => [request.range]],
  watch: [shape(watch), (request: WatchRequest) => request.ranges],
  backup: [shape({ consistency: freshness.consistency }), allKeys],
  leases: [() => true, allKeys],
  transferLeadership: [shape({ to: optional(text) }), byHandler],
  lease: [shape({ id: whole }), byHandler],
  session: [shape({ nonce: optional(text) }), byHandler],
  submit: [shape({ commands: listOf(isUint8Array, 1 << 16) }), byHandler],
  channelSend: [shape({ feed: whole, offset: whole, bytes: piece }), byHandler],
  subscribers: [shape({ name: key, prefix: flag, limit: whole }), itsChannels],
} satisfies Record<string, [Check, (request: never) => readonly KeyRange[]]>;

/** @throws CoterieError ERR_INVALID_ARGUMENT, ERR_PERMISSION */
export function checkCall(method: keyof typeof requests, request: unknown, rights: Rights | undefined): void {
  const [isValid, reads] = requests[method];
  if (!isValid(request)) throw invalid('request', `of '${method}' is not what this member understands`);
  rights?.check(reads(request as never).map((read) => ({ role: 'read', range: read })));
}
