import { isPlainObject } from '@coterie/kv';
import { prefixRange, type BinaryKey, type KeyRange, type RawEntry } from '@coterie/kv/commands';
import type { User } from '../access/user.js';
import { limits } from '../limits.js';
import type { Page, Tally } from '../protocol.js';
import { binaryOf, keyTextOf } from './bytes-as-text.js';

/** A key directly under a prefix, or a folder: a longer prefix that ends with `/`. */
export interface Child {
  readonly key: BinaryKey;
  /** Absent for a folder. */
  readonly entry?: RawEntry;
}

const scanPageEntries = 500;

/** The keys under a prefix, from a cursor on. */
export function rangeFrom(prefix: BinaryKey, from: BinaryKey): KeyRange {
  const range = prefixRange(prefix);
  const start = from > prefix ? from : prefix;
  return { ...range, start: range.end !== undefined && start > range.end ? range.end : start };
}

/** A page from a list that has one more element if a next page exists. */
export function pageOf<T extends { readonly key: BinaryKey }>(found: readonly T[], rows: number): Page<T> {
  const following = found[rows];
  return { items: found.slice(0, rows), next: following && keyTextOf(following.key) };
}

/**
 * Lists up to `count` children of a prefix. It seeks past each folder, so the cost does not depend on the number of
 * keys. A user who may not read the whole prefix gets the folders that lead to the prefixes of their roles.
 *
 * @throws CoterieError ERR_PERMISSION if there are none
 */
export async function childrenOf(user: User, prefix: BinaryKey, from: BinaryKey, count: number): Promise<Child[]> {
  if (!user.may('read', prefixRange(prefix))) {
    const granted = user.prefixes.map(binaryOf).filter((each) => each.startsWith(prefix));
    const folders = [...new Set(granted.map((each) => folderOf(each, prefix) ?? each))].sort();
    if (folders.length > 0) return folders.flatMap((key) => (key >= from ? [{ key }] : [])).slice(0, count);
  }
  const children: Child[] = [];
  for (let start = from; children.length < count;) {
    const { entries, more } = await user.read(rangeFrom(prefix, start), { keysOnly: true, limit: count });
    for (const entry of entries) {
      const folder = folderOf(entry.key, prefix);
      if (folder === undefined) children.push({ key: entry.key, entry });
      else if (children.at(-1)?.key !== folder) children.push({ key: folder });
    }
    const last = children.at(-1);
    if (!more || last === undefined) break;
    start = last.entry === undefined ? prefixRange(last.key).end! : `${last.key}\0`;
  }
  return children.slice(0, count);
}

function folderOf(key: BinaryKey, prefix: BinaryKey): BinaryKey | undefined {
  const slash = key.indexOf('/', prefix.length);
  return slash === -1 ? undefined : key.slice(0, slash + 1);
}

/** A stored JSON object. Any user with write access may have stored it, so its fields can have any type. */
export interface StoredRecord<T> {
  readonly key: BinaryKey;
  readonly createRevision: number;
  readonly lease?: number;
  readonly value: Partial<T>;
}

/** Undefined unless the value is a JSON object. */
export function recordOf<T>({ key, createRevision, lease, value: bytes }: RawEntry): StoredRecord<T> | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString());
    return isPlainObject(value)
      ? { key, createRevision, ...(lease ? { lease } : {}), value: value as Partial<T> }
      : undefined;
  } catch {
    return undefined;
  }
}

/** Reads the records of one request, up to `limits.scanRecords` and `limits.scanBytes` in total. */
export class Scanner {
  readonly #user: User;
  #remaining: number = limits.scanRecords;
  #remainingBytes: number = limits.scanBytes;

  constructor(user: User) {
    this.#user = user;
  }

  /**
   * Visits the records of a range until `visit` returns false.
   *
   * @returns the key to resume at, if the range was not read to its end
   */
  async scan<T>(range: KeyRange, visit: (record: StoredRecord<T>) => unknown): Promise<BinaryKey | undefined> {
    // Every range gets one small read, so that a large one does not hide those after it.
    for (let { start } = range, limit: number = limits.pageRows + 1; ; limit = scanPageEntries) {
      const { entries, more } = await this.#user.read({ ...range, start }, { limit });
      this.#remaining -= entries.length;
      for (const entry of entries) {
        this.#remainingBytes -= entry.value.length;
        const record = recordOf<T>(entry);
        if (record !== undefined && visit(record) === false) return entry.key;
      }
      if (!more) return undefined;
      start = `${entries.at(-1)!.key}\0`;
      if (this.#remaining <= 0 || this.#remainingBytes <= 0) return start;
    }
  }

  /** One page of the records for which `rowOf` returns a row. */
  async page<T, R>(range: KeyRange, rowOf: (value: Partial<T>, key: BinaryKey) => R | undefined): Promise<Page<R>> {
    const items: R[] = [];
    const next = await this.scan<T>(range, ({ key, value }) => {
      const row = rowOf(value, key);
      return row === undefined || (items.length < limits.pageRows && items.push(row));
    });
    return { items, next: next && keyTextOf(next) };
  }

  async tally<T>(range: KeyRange, groupOf: (value: Partial<T>) => string): Promise<Tally> {
    const counts = new Map<string, number>();
    const next = await this.scan<T>(range, ({ value }) => {
      const group = groupOf(value);
      counts.set(group, (counts.get(group) ?? 0) + 1);
    });
    const largest = [...counts].sort((a, b) => b[1] - a[1]).slice(0, limits.pageGroups);
    return { counts: largest, partial: next !== undefined || largest.length < counts.size };
  }
}

/** A field of a stored record as bounded text. Empty if it is absent. */
export function fieldText(field: unknown, lengthMax = 1_024): string {
  try {
    const text = typeof field === 'string' ? field : field === undefined ? '' : JSON.stringify(field);
    // A slice would keep the whole text in memory.
    return text.length > lengthMax ? `${Buffer.from(text.slice(0, lengthMax)).toString()}…` : text;
  } catch {
    return '(nested too deeply)';
  }
}

/** The same fields, each as bounded text. */
export function fieldTexts<Name extends string>(fields: Record<Name, unknown>): Record<Name, string> {
  const texts = Object.entries(fields).map(([name, field]) => [name, fieldText(field)]);
  return Object.fromEntries(texts) as Record<Name, string>;
}
