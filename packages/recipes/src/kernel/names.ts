import { invalidWrite } from '@coterie/errors';

/**
 * Where recipes keep their keys in the `Kv` that they are made from: behind all keys that begin with an ASCII letter or
 * digit.
 */
const area = '~recipes';

/** The kinds of things that recipes keep. */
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

/** Beyond it a key would be too long for the store in the end, and in the middle of something. */
const nameBytesMax = 1_024;

/** Each is one key, which the store checks by itself; release 0.1.0 let their names be as long as that allows. */
const singleKeys: ReadonlySet<Kind> = new Set<Kind>(['counter', 'ids', 'sequence']);

/**
 * The key of a named thing.
 *
 * Names are data: `a/b` is one name and not a name within another, so the separator is escaped.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT for a name that is empty, too long, no string or ill-formed
 */
export function keyOf(kind: Kind, name: string): string {
  wellFormed('name', name, singleKeys.has(kind) ? Infinity : nameBytesMax);
  return areaOf(kind) + escaped(name);
}

/** What the keys of all things of a kind begin with. */
export const areaOf = (kind: Kind): string => `${area}/${kind}/`;

/** A name as a part of a key. */
export const escaped = (name: string): string => name.replaceAll('%', '%25').replaceAll('/', '%2F');

export const unescaped = (part: string): string => part.replaceAll('%2F', '/').replaceAll('%25', '%');

/** @throws CoterieError ERR_INVALID_ARGUMENT for what is no text, empty, too long, or cannot be written as UTF-8 */
export function wellFormed(argument: string, text: unknown, bytesMax = nameBytesMax): asserts text is string {
  if (typeof text !== 'string' || text === '') throw invalidWrite(argument, 'must be a non-empty string');
  if (/\p{Surrogate}/u.test(text)) throw invalidWrite(argument, 'is ill-formed text: it has a lone surrogate');
  if (Buffer.byteLength(text) > bytesMax) throw invalidWrite(argument, `must have at most ${bytesMax} bytes`);
}
