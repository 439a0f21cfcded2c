import { CoterieError } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { hashOf, type Content, type Item } from '../content.js';
import type { GrayRule } from '../gray/rules.js';
import { configLimits } from '../limits.js';
import { deepFreeze, tooLarge } from '../values.js';

/** The version of the stored JSON records. */
const format = 1;

/** Identifies a release. The hash matters after a restore from backup, when a version can be used again. */
export interface ReleaseRef {
  readonly version: number;
  readonly hash: string;
}

/** A running gray release. */
export interface GrayRecord {
  readonly name: string;
  /** Distinguishes grays that reuse a name, and seeds the buckets. */
  readonly id: string;
  readonly release: ReleaseRef;
  readonly base?: ReleaseRef | undefined;
  readonly rules: readonly GrayRule[];
  readonly priority: number;
  readonly author: string;
  readonly at: number;
}

/** The mutable state of a namespace. Every change replaces it by compare-and-swap. */
export interface Head {
  /** The number and hash of the last audit entry. */
  readonly sequence: number;
  readonly auditHash: string;
  /** The highest version so far, including gray releases. */
  readonly latest: number;
  readonly current?: ReleaseRef | undefined;
  /** In order of precedence. */
  readonly grays: readonly GrayRecord[];
  /** The stored versions, oldest first. Retention counts the two kinds separately. */
  readonly releases: readonly number[];
  readonly grayReleases: readonly number[];
  readonly keep?: number | undefined;
  /** The encryption key that the last rotation selected. */
  readonly keyId?: string | undefined;
}

/** The head of a namespace that was never written. */
export const emptyHead: Head = { sequence: 0, auditHash: '', latest: 0, grays: [], releases: [], grayReleases: [] };

/** A release without its items. */
export interface ReleaseInfo {
  /** Unique in the namespace, and increasing. Gray releases use the same counter. */
  readonly version: number;
  /** SHA-256 of the items: equal for releases with equal content. */
  readonly hash: string;
  readonly author: string;
  readonly comment: string;
  /** When it was published, in ms since the epoch by the publisher's clock. */
  readonly at: number;
  /** The main release that it was based on; absent for the first one. */
  readonly baseVersion?: number;
  /** For a rollback: the version whose content it restored. */
  readonly restores?: number;
  /** For a gray release: the name of the gray. */
  readonly gray?: string;
  /** For a gray release: the keys that it sets or deletes. */
  readonly overrides?: readonly string[];
}

/** A release with its secrets encrypted. */
export interface StoredRelease {
  readonly info: ReleaseInfo;
  readonly content: Content;
  /** The stored JSON. */
  readonly text: string;
}

/** A saved draft. */
export interface DraftRecord {
  readonly name: string;
  /** The audit entry of the last save, which detects a concurrent editor. */
  readonly sequence: number;
  readonly baseVersion: number;
  readonly editor: string;
  readonly at: number;
  readonly edits: Readonly<Record<string, Item | null>>;
}

type Fields = Readonly<Record<string, unknown>>;

/** The error for a key that was deleted or overwritten by something other than this recipe. */
export function damaged(key: string, problem: string): CoterieError<'ERR_CORRUPT'> {
  return new CoterieError('ERR_CORRUPT', { message: `the configuration record '${key}' ${problem}` });
}

/** The stored text of a record. */
export const encodeRecord = (record: object): string => JSON.stringify({ format, ...record });

/**
 * As `encodeRecord`, for records that hold items. Only `body` counts towards the limit, so that a release which fitted
 * once can be restored by any author, with any comment.
 *
 * @throws CoterieError ERR_TOO_LARGE
 */
export function encodeLimited(what: string, about: object, body: object): string {
  const text = encodeRecord({ ...about, ...body });
  const bytes = Buffer.byteLength(text) - Buffer.byteLength(encodeRecord(about));
  if (bytes > configLimits.releaseBytes) throw tooLarge(what, configLimits.releaseBytes, 'bytes');
  return text;
}

/** Parses and freezes a record. @throws CoterieError ERR_CORRUPT */
export function decodeRecord<T>(key: string, text: string, isValid: (fields: Fields) => boolean): T {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    throw damaged(key, 'is not JSON');
  }
  const { format: found, ...fields } = isPlainObject(parsed) ? parsed : ({} as Fields);
  if (typeof found === 'number' && found > format) throw damaged(key, `has format ${found}: upgrade this process`);
  if (found !== format || !isValid(fields)) throw damaged(key, 'is malformed');
  return deepFreeze(fields) as T;
}

const isRef = (ref: unknown): boolean => isPlainObject(ref) && Number.isSafeInteger(ref.version);
const isItem = (item: unknown): boolean =>
  isPlainObject(item) && (item.secret === undefined ? 'value' in item : isPlainObject(item.secret));
const isGray = (gray: unknown): boolean =>
  isPlainObject(gray) && isRef(gray.release) && Array.isArray(gray.rules) && gray.rules.every(isPlainObject);

/** @throws CoterieError ERR_CORRUPT */
export function decodeHead(key: string, text: string): Head {
  return decodeRecord<Head>(
    key,
    text,
    ({ sequence, latest, current, grays, releases, grayReleases }) =>
      [sequence, latest].every(Number.isSafeInteger) &&
      (current === undefined || isRef(current)) &&
      [releases, grayReleases].every(Array.isArray) &&
      Array.isArray(grays) &&
      grays.every(isGray),
  );
}

/** @throws CoterieError ERR_TOO_LARGE */
export function encodeRelease(fields: Omit<ReleaseInfo, 'hash'>, content: Content): StoredRelease {
  if (content.size > configLimits.items) throw tooLarge('the release', configLimits.items, 'items');
  const info = deepFreeze({ ...fields, hash: hashOf(content) });
  const { overrides, ...about } = info;
  const text = encodeLimited('the release', about, { overrides, items: Object.fromEntries(content) });
  return { info, content, text };
}

/** @throws CoterieError ERR_CORRUPT */
export function decodeRelease(key: string, text: string): StoredRelease {
  const { items, ...info } = decodeRecord<ReleaseInfo & { items: Record<string, Item> }>(
    key,
    text,
    (fields) => isRef(fields) && isPlainObject(fields.items) && Object.values(fields.items).every(isItem),
  );
  const content = new Map(Object.entries(items));
  if (hashOf(content) !== info.hash) throw damaged(key, 'does not match its hash');
  return { info, content, text };
}

/** @throws CoterieError ERR_CORRUPT */
export function decodeDraft(key: string, text: string): DraftRecord {
  return decodeRecord<DraftRecord>(
    key,
    text,
    ({ baseVersion, edits }) =>
      Number.isSafeInteger(baseVersion) &&
      isPlainObject(edits) &&
      Object.values(edits).every((edit) => edit === null || isItem(edit)),
  );
}

/** The reference to a release. */
export const refOf = ({ info: { version, hash } }: StoredRelease): ReleaseRef => ({ version, hash });
