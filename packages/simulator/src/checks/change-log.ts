import { isDeepStrictEqual } from 'node:util';
import type { RawEvent, WatchRequest } from '@coterie/kv';

/** What one revision did to one key. */
export interface Change {
  readonly key: string;
  /** Undefined for a delete. */
  readonly value: string | undefined;
  readonly revision: number;
  readonly createRevision: number;
  readonly version: number;
  /** For a put, the key's lease or 0. For a delete, its reason. */
  readonly lease: number | string;
}

/** The revision of a new store. */
const firstRevision = 1;

/** All changes of a cluster in revision order, which gives its state at every revision. */
export class ChangeLog {
  readonly #revisions: (readonly Change[])[] = [];
  readonly #keys = new Map<string, Change[]>();
  readonly #byValue = new Map<string, Change[]>();

  /** The first revision that is not known yet. */
  get next(): number {
    return firstRevision + 1 + this.#revisions.length;
  }

  /** @returns a description of the problem, if there is one */
  add(revision: number, events: readonly RawEvent[]): string | undefined {
    if (revision > this.next) return `revision ${revision} came where ${this.next} belongs`;
    const changes = events.map((event) => changeOf(event, revision));
    if (revision < this.next)
      return isDeepStrictEqual(changes, this.at(revision))
        ? undefined
        : `revision ${revision} shows other changes than it did before`;
    let wrong: string | undefined;
    for (const change of changes) {
      wrong ??= this.#checkVersion(change);
      push(this.#keys, change.key, change);
      if (change.value !== undefined) push(this.#byValue, change.value, change);
    }
    this.#revisions.push(changes);
    return wrong;
  }

  at(revision: number): readonly Change[] {
    return this.#revisions[revision - firstRevision - 1] ?? [];
  }

  /** Every change that put this value. */
  puts(value: string): readonly Change[] {
    return this.#byValue.get(value) ?? [];
  }

  /** The changes of one key, oldest first. */
  of(key: string): readonly Change[] {
    return this.#keys.get(key) ?? [];
  }

  get keys(): IterableIterator<string> {
    return this.#keys.keys();
  }

  /** The key at a revision, or undefined if it did not exist. */
  state(key: string, revision: number): Change | undefined {
    const changes = this.of(key);
    let low = 0;
    let high = changes.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (changes[middle]!.revision <= revision) low = middle + 1;
      else high = middle;
    }
    const found = changes[low - 1];
    return found?.value === undefined ? undefined : found;
  }

  /** A new key starts at version 1, and each put increments it. */
  #checkVersion(change: Change): string | undefined {
    const { key, value, revision, createRevision, version } = change;
    const before = this.state(key, revision - 1);
    if (value === undefined)
      return before === undefined ? `${key} is deleted at ${revision} and was not there` : undefined;
    const created = before === undefined ? revision : before.createRevision;
    const count = before === undefined ? 1 : before.version + 1;
    if (createRevision === created && version === count) return undefined;
    return `${key} at ${revision} is version ${version} of ${createRevision}, not ${count} of ${created}`;
  }
}

export function changeOf(event: RawEvent, revision: number): Change {
  if (event.type === 'delete') {
    return { key: event.key, value: undefined, revision, createRevision: 0, version: 0, lease: event.reason };
  }
  const { key, value, createRevision, version, lease } = event.entry;
  return { key, value: textOf(value), revision, createRevision, version, lease };
}

/** Decodes a value without copying it. */
export const textOf = (value: Uint8Array): string =>
  Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString();

/** Whether a watch must show this change. */
export function wanted({ only, ranges }: WatchRequest, { key, value }: Change): boolean {
  if (only !== undefined && (only === 'put') !== (value !== undefined)) return false;
  return ranges.some(({ start, end }) => key >= start && (end === undefined || key < end));
}

function push(map: Map<string, Change[]>, key: string, change: Change): void {
  const list = map.get(key);
  if (list === undefined) map.set(key, [change]);
  else list.push(change);
}
