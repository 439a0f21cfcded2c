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
    if (revision < this.next) return this.#compare(revision, events);
    const changes = events.map((event) => changeOf(event, revision));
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

  #compare(revision: number, events: readonly RawEvent[]): string | undefined {
    const known = this.at(revision);
    const same =
      known.length === events.length &&
      events.every((event, i) => {
        const { key, value, createRevision, version, lease } = changeOf(event, revision);
        const other = known[i]!;
        return (
          key === other.key &&
          value === other.value &&
          createRevision === other.createRevision &&
          version === other.version &&
          lease === other.lease
        );
      });
    return same ? undefined : `revision ${revision} shows other changes than it did before`;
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
  const text = Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString();
  return { key, value: text, revision, createRevision, version, lease };
}

/** Whether a watch must show this change. */
export function wanted(request: WatchRequest, change: Change): boolean {
  const { only } = request;
  if (only !== undefined && (only === 'put') !== (change.value !== undefined)) return false;
  return inRanges(request, change.key);
}

function inRanges({ ranges }: Pick<WatchRequest, 'ranges'>, key: string): boolean {
  return ranges.some(({ start, end }) => key >= start && (end === undefined || key < end));
}

function push(map: Map<string, Change[]>, key: string, change: Change): void {
  const list = map.get(key);
  if (list === undefined) map.set(key, [change]);
  else list.push(change);
}
