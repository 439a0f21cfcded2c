import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import type { ChangeIndex, ChangePlace } from '../history/change-index.js';
import { isSegment, type ChangeIndexes, type Chunk } from '../history/change-indexes.js';
import type { RecordCache } from '../memory/record-cache.js';
import { hashOf } from '../memory/record-index.js';
import type { KeyEvent, KeyRecord } from '../types.js';

/** A change that probably belongs to a key, and the number of its chunk. */
export interface Candidate {
  readonly key: BinaryKey;
  readonly chunk: number;
  readonly place: ChangePlace;
}

const revisionBytes = 8;
/** A view of each cached value would cost more than copying its revision here. */
const revisionView = new DataView(new ArrayBuffer(revisionBytes));
/** How much of a key's history is read at once. Concurrent reads of a file open it only once. */
const batch = { changes: 32, bytes: 256 * 1024 };

/** Searches the changes after a revision. The first change of a key has the record that the key had until then. */
export class LaterChanges {
  readonly #revision: number;
  readonly #indexes: ChangeIndexes;
  readonly #cache: RecordCache;
  #chunks: readonly Chunk[];
  #ended: (() => Error) | undefined;

  /**
   * @param chunks oldest first; neighbors may overlap. They must stay readable until {@link end}
   * @param cache one replaced record per key. Its value is preceded by the revision that replaced it
   */
  constructor(revision: number, chunks: readonly Chunk[], indexes: ChangeIndexes, cache: RecordCache) {
    this.#revision = revision;
    this.#chunks = chunks;
    this.#indexes = indexes;
    this.#cache = cache;
  }

  /** Whether every file has an index in memory. */
  get indexed(): boolean {
    return this.#chunks.every((chunk) => !isSegment(chunk) || this.#indexes.peek(chunk) !== undefined);
  }

  /** Further reads fail with the given error. */
  end(error: () => Error): void {
    this.#ended = error;
    this.#chunks = [];
  }

  check(): void {
    if (this.#ended !== undefined) throw this.#ended();
  }

  /** Finds the first change of each key that has one. @param after continues a search that met another key's hash */
  async locate(keys: readonly BinaryKey[], after?: Candidate): Promise<Map<BinaryKey, Candidate>> {
    const found = new Map<BinaryKey, Candidate>();
    let wanted = keys.map((key) => ({ key, hash: hashOf(key) }));
    // One pass over the chunks serves all keys, because an index beyond the memory limit is rebuilt for each pass.
    for (let chunk = after?.chunk ?? 0; chunk < this.#chunks.length && wanted.length > 0; chunk++) {
      const index = this.#peek(chunk) ?? (await this.#load(chunk));
      const position = chunk === after?.chunk ? after.place.position : -1;
      const before = found.size;
      for (const { key, hash } of wanted) {
        const place = index.first(hash, this.#revision, position);
        if (place !== undefined) found.set(key, { key, chunk, place });
      }
      if (found.size > before) wanted = wanted.filter(({ key }) => !found.has(key));
    }
    this.check();
    return found;
  }

  /** The record that a key had at the revision, if a later one replaced it and it is in the cache. */
  cached(key: BinaryKey): KeyRecord | undefined {
    const entry = this.#cache.get(key);
    if (entry === 'unknown' || entry!.modRevision > this.#revision) return undefined;
    const { value } = entry!;
    for (let at = 0; at < revisionBytes; at++) revisionView.setUint8(at, value[at]!);
    if (revisionView.getFloat64(0, true) <= this.#revision) return undefined;
    // The cache returns a record of its own to each caller.
    (entry as { value: Uint8Array }).value = value.subarray(revisionBytes);
    return entry;
  }

  /** The record that the key's first change replaced. Undefined if all candidates belong to other keys. */
  async replaced(candidate: Candidate): Promise<KeyRecord | undefined> {
    const { key, chunk, place } = candidate;
    const event = await this.#read(chunk, place);
    if (event.key === key) {
      // Copied, because the value is part of its frame, which would stay in memory with it.
      const value = new Uint8Array(revisionBytes + event.before!.value.length);
      new DataView(value.buffer).setFloat64(0, place.revision, true);
      value.set(event.before!.value, revisionBytes);
      this.#cache.put(key, { ...event.before!, value });
      return { ...event.before!, value: value.subarray(revisionBytes) };
    }
    const next = (await this.locate([key], candidate)).get(key);
    return next === undefined ? undefined : this.replaced(next);
  }

  /** The first `limit` keys of a range that existed at the revision and were deleted later, in scan order. */
  async deleted(range: KeyRange, reverse: boolean, limit: number): Promise<readonly BinaryKey[]> {
    let found: BinaryKey[] = [];
    let rest = range;
    for (let chunk = 0; chunk < this.#chunks.length; chunk++) {
      const more =
        this.#peek(chunk)?.deleted.aliveAt(this.#revision, rest, reverse, limit) ??
        (await this.#load(chunk)).deleted.aliveAt(this.#revision, rest, reverse, limit)!;
      if (more.length === 0) continue;
      const sorted = [...new Set([...found, ...more])].sort();
      found = (reverse ? sorted.reverse() : sorted).slice(0, limit);
      if (found.length === limit)
        rest = reverse ? { ...range, start: found.at(-1)! } : { ...range, end: found.at(-1)! };
    }
    this.check();
    return found;
  }

  /**
   * The overwrites and deletes of a key up to a revision, newest first.
   *
   * @param oldest the oldest revision that the caller still wants
   */
  async *eventsOf(
    key: BinaryKey,
    through: number,
    oldest: () => number,
  ): AsyncGenerator<KeyEvent & { readonly revision: number }, void> {
    // After the end there are no chunks, which would look like a key without earlier versions.
    this.check();
    let ceiling = through;
    for (const [number, chunk] of [...this.#chunks.entries()].reverse()) {
      if (ceiling <= this.#revision || ceiling < oldest()) return;
      const first = isSegment(chunk) ? chunk.firstRevision : chunk.revisionAt(0);
      if (first > ceiling) continue;
      const index = this.#peek(number) ?? (await this.#load(number));
      for (const places of batchesOf(index.between(hashOf(key), this.#revision, ceiling))) {
        const events = await Promise.all(places.map((place) => this.#read(number, place)));
        for (const [at, event] of events.entries()) {
          if (event.key !== key) continue;
          yield { ...event, revision: places[at]!.revision };
          // The key did not change while the replaced record was current.
          ceiling = event.before!.modRevision;
        }
      }
      ceiling = Math.min(ceiling, first - 1);
    }
  }

  #peek(chunk: number): ChangeIndex | undefined {
    this.check();
    return this.#indexes.peek(this.#chunks[chunk]!);
  }

  #load(chunk: number): Promise<ChangeIndex> {
    return this.#unlessEnded(this.#indexes.load(this.#chunks[chunk]!));
  }

  #read(chunk: number, place: ChangePlace): Promise<KeyEvent> {
    this.check();
    return this.#unlessEnded(this.#indexes.read(this.#chunks[chunk]!, place));
  }

  /** A read may fail because the store has closed. It then reports that cause. */
  async #unlessEnded<T>(reading: Promise<T>): Promise<T> {
    try {
      return await reading;
    } finally {
      this.check();
    }
  }
}

function* batchesOf(places: Iterable<ChangePlace>): Generator<readonly ChangePlace[], void> {
  let [taken, bytes]: [ChangePlace[], number] = [[], 0];
  for (const place of places) {
    bytes += place.bytes;
    if (taken.push(place) < batch.changes && bytes < batch.bytes) continue;
    yield taken;
    [taken, bytes] = [[], 0];
  }
  yield taken;
}
