import { invalidWrite } from '@coterie/errors';

/** The prefix of all recipe keys. It sorts after all keys that start with an ASCII letter or digit. */
const area = '~recipes';

export type Kind =
  | 'barrier'
  | 'cache'
  | 'counter'
  | 'cron'
  | 'cron-runs'
  | 'node-cron'
  | 'double-barrier'
  | 'election'
  | 'ids'
  | 'latch'
  | 'limiter'
  | 'mutex'
  | 'notice'
  | 'queue'
  | 'rw'
  | 'semaphore'
  | 'sequence'
  | 'service'
  | 'service-leaving'
  | 'service-readers'
  | 'singleton'
  | 'topic';

/** A longer name could exceed the store's key limit later, in the middle of an operation. */
const nameBytesMax = 1_024;

/** These use one key, whose length the store checks. Names that release 0.1.0 stored can be that long. */
const singleKeys: ReadonlySet<Kind> = new Set<Kind>(['counter', 'ids', 'sequence']);

/**
 * The key of a named recipe. The separator is escaped, so `a/b` is one name and not nested in `a`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT unless the name is a non-empty, well-formed string within the limit
 */
export function keyOf(kind: Kind, name: string): string {
  wellFormed('name', name, singleKeys.has(kind) ? Infinity : nameBytesMax);
  return areaOf(kind) + escaped(name);
}

/** The common prefix of all keys of a kind. */
export const areaOf = (kind: Kind): string => `${area}/${kind}/`;

/** A name as a part of a key. */
export const escaped = (name: string): string => name.replaceAll('%', '%25').replaceAll('/', '%2F');

export const unescaped = (part: string): string => part.replaceAll('%2F', '/').replaceAll('%25', '%');

/** @throws CoterieError ERR_INVALID_ARGUMENT unless it is a non-empty, well-formed string within the limit */
export function wellFormed(argument: string, text: unknown, bytesMax = nameBytesMax): asserts text is string {
  if (typeof text !== 'string' || text === '') throw invalidWrite(argument, 'must be a non-empty string');
  if (/\p{Surrogate}/u.test(text)) throw invalidWrite(argument, 'is ill-formed text: it has a lone surrogate');
  if (Buffer.byteLength(text) > bytesMax) throw invalidWrite(argument, `must have at most ${bytesMax} bytes`);
}
