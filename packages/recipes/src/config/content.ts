import { canonicalJson, sha256 } from './values.js';

/** An encrypted value. Bytes are in base64. */
export interface Sealed {
  /** Random, and kept by a key rotation: it shows whether a secret changed without revealing anything about it. */
  readonly id: string;
  readonly keyId: string;
  readonly iv: string;
  /** The ciphertext, followed by the authentication tag. */
  readonly data: string;
}

/** One stored item: a JSON value or a secret. */
export type Item = { readonly value: unknown; readonly secret?: undefined } | { readonly secret: Sealed };

/** The items of a release by key. A `Map`, so that `__proto__` is a key like any other. */
export type Content = ReadonlyMap<string, Item>;

/** The difference in one key between two releases. */
export interface ConfigChange {
  readonly key: string;
  readonly type: 'added' | 'changed' | 'deleted';
  /** The key is a secret on either side, so `from` and `to` are omitted. */
  readonly secret: boolean;
  readonly from?: unknown;
  readonly to?: unknown;
}

/** The content of a namespace without a release. */
export const noContent: Content = new Map();

function identityOf(item: Item, encode: (value: unknown) => string = canonicalJson): string {
  return item.secret === undefined ? encode(item.value) : `secret ${item.secret.id}`;
}

/** Whether two items are equal, including the order of their keys, or both are absent. */
export function sameItem(a: Item | undefined, b: Item | undefined): boolean {
  return (
    a === b || (a !== undefined && b !== undefined && identityOf(a, JSON.stringify) === identityOf(b, JSON.stringify))
  );
}

/** A hash that depends neither on the encryption key nor, with the default `encode`, on the order of keys. */
export function hashOf(content: Content, encode?: (value: unknown) => string): string {
  const keys = [...content.keys()].sort();
  return sha256(JSON.stringify(keys.map((key) => [key, identityOf(content.get(key)!, encode)])));
}

/** The changes from one content to another, sorted by key. */
export function diffOf(from: Content, to: Content): ConfigChange[] {
  const changes: ConfigChange[] = [];
  for (const key of [...new Set([...from.keys(), ...to.keys()])].sort()) {
    const [before, after] = [from.get(key), to.get(key)];
    if (sameItem(before, after)) continue;
    const type = before === undefined ? 'added' : after === undefined ? 'deleted' : 'changed';
    if (before?.secret !== undefined || after?.secret !== undefined) changes.push({ key, type, secret: true });
    else
      changes.push({
        key,
        type,
        secret: false,
        ...(before && { from: before.value }),
        ...(after && { to: after.value }),
      });
  }
  return changes;
}

/** Applies edits to a copy of `base`. An edit of `null` deletes its key. */
export function withEdits(base: Content, edits: Iterable<readonly [string, Item | null]>): Content {
  const content = new Map(base);
  for (const [key, item] of edits) {
    if (item === null) content.delete(key);
    else content.set(key, item);
  }
  return content;
}

/** The keys of the secrets, sorted. */
export function secretKeysOf(content: Content): string[] {
  return [...content].flatMap(([key, { secret }]) => (secret === undefined ? [] : [key])).sort();
}

/** The keys and values of all items but the secrets. */
export function plainEntriesOf(content: Content): [string, unknown][] {
  return [...content].flatMap(([key, item]): [string, unknown][] =>
    item.secret === undefined ? [[key, item.value]] : [],
  );
}
