import type { Kv } from '../../src/index.js';

/** Two of these fill a page of 256 KiB, and all of them more than one response of a remote backup. */
const large = 'v'.repeat(128 * 1024);
const rows = 9;
const hotVersions = 5;
const coldKeys = 256;

export const rowRange = { prefix: 'row/' } as const;
export const hotKey = 'hot';

interface Version {
  readonly key: string;
  readonly modRevision: number;
  /** Undefined for a deletion. */
  readonly value?: { readonly length: number };
}

/** A version as reads and the model report it. */
export function label({ key, modRevision, value }: Version): string {
  return `${key}@${modRevision}:${value?.length}`;
}

/** Writes the test's data, and records every version. */
export class Model {
  /** The revision before the last row was written. */
  past = 0;
  /** The revision at which the reads start. */
  filled = 0;
  /** The revision of {@link change}, or else `filled`. */
  latest = 0;
  /** The revision up to which the history was compacted. */
  compacted = 0;
  readonly #versions: Version[] = [];
  #coldReads = 0;

  async fill(kv: Kv): Promise<void> {
    const cold = Array.from({ length: coldKeys }, (_, n) => `cold/${n}`);
    const halves = [cold.slice(0, coldKeys / 2), cold.slice(coldKeys / 2)];
    await Promise.all([
      ...[...halves, ...halves].map((keys) => this.#write(kv, keys, 'v')),
      ...Array.from({ length: hotVersions }, () => this.#write(kv, [hotKey], large)),
      ...Array.from({ length: rows }, (_, n) => this.#write(kv, [`row/${n}`], large)),
    ]);
    this.filled = this.latest;
    this.past = this.latest - 1;
  }

  /** Overwrites, adds and deletes rows in one revision, so that a read that mixes two states matches neither. */
  change(kv: Kv): Promise<void> {
    return this.#write(kv, ['row/0', 'row/7', 'row/9'], 'changed', ['row/1', 'row/6']);
  }

  /** A key that was not read since the store opened, as long as there are any. */
  coldKey(): string {
    return `cold/${this.#coldReads++ % coldKeys}`;
  }

  stateAt(revision: number, prefix = ''): string[] {
    const versions = this.#versions.filter(({ key, modRevision }) => key.startsWith(prefix) && modRevision <= revision);
    const newest = [...new Map(versions.map((version) => [version.key, version])).values()];
    return newest
      .filter(({ value }) => value !== undefined)
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .map(label);
  }

  /** Oldest first. */
  versionsOf(key: string): string[] {
    return this.#versions.filter((version) => version.key === key).map(label);
  }

  /** A history ends at the oldest version that the store still has, which a compaction moves during the read. */
  historiesOf(key: string): string[][] {
    const all = this.versionsOf(key).reverse();
    return this.compacted === 0 ? [all] : all.map((_, at) => all.slice(0, at + 1));
  }

  async #write(kv: Kv, puts: readonly string[], value: string, deletes: readonly string[] = []): Promise<void> {
    const success = [...puts.map((key) => kv.op.put(key, value)), ...deletes.map((key) => kv.op.delete(key))];
    const { revision: modRevision } = await kv.txn({ success });
    this.#versions.push(...puts.map((key) => ({ key, modRevision, value })));
    this.#versions.push(...deletes.map((key) => ({ key, modRevision })));
    this.#versions.sort((a, b) => a.modRevision - b.modRevision);
    this.latest = Math.max(this.latest, modRevision);
  }
}
