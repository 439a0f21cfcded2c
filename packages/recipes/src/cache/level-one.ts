import type { LRUCache } from 'lru-cache';
import type { CacheSettings } from './cache-options.js';
import type { CachedValue } from './cached-value.js';
import { allKeys } from './invalidation-log.js';

/** An entry in process memory. Times are on the monotonic clock. */
export interface LocalEntry {
  readonly value: unknown;
  /** Invalidations up to this revision are older than the value. */
  readonly revision: number;
  readonly freshUntilMs: number;
  readonly usableUntilMs: number;
  /** Set when a reload has failed. */
  backoff?: { readonly failures: number; readonly untilMs: number };
}

/** A load or a `set` in progress. Its value may be stored only if no later invalidation arrived meanwhile. */
export interface Fill {
  readonly id: string;
  /** The revision of the latest invalidation since the fill began. */
  invalidatedAt: number;
  onInvalidated?: () => void;
}

let library: typeof import('lru-cache') | undefined;

/** The level in process memory, and the fills that invalidations must reach too. */
export class LevelOne {
  readonly #settings: CacheSettings;
  readonly #fills = new Map<string, Set<Fill>>();
  #entries: LRUCache<string, LocalEntry> | undefined;

  constructor(settings: CacheSettings) {
    this.#settings = settings;
  }

  /** Loads the library. Until then, nothing is stored. */
  async open(): Promise<void> {
    library ??= await import('lru-cache');
    this.#empty();
  }

  /** With `max`, the library would allocate all its slots at once. Its `clear` visits every slot that was ever used. */
  #empty(): void {
    this.#entries = library && new library.LRUCache({ maxSize: this.#settings.l1Max, sizeCalculation: () => 1 });
  }

  get size(): number {
    return this.#entries?.size ?? 0;
  }

  get(id: string): LocalEntry | undefined {
    return this.#entries?.get(id);
  }

  beginFill(id: string): Fill {
    const fill = { id, invalidatedAt: 0 };
    this.#fills.set(id, (this.#fills.get(id) ?? new Set<Fill>()).add(fill));
    return fill;
  }

  endFill(fill: Fill): void {
    const fills = this.#fills.get(fill.id)!;
    fills.delete(fill);
    if (fills.size === 0) this.#fills.delete(fill.id);
  }

  store(fill: Fill, revision: number, value: unknown, { freshMs }: CachedValue): void {
    if (fill.invalidatedAt > revision) return;
    const { clock, l1TtlMs, staleWhileRevalidateMs } = this.#settings;
    const nowMs = clock.now();
    const usableMs = Math.min(l1TtlMs, freshMs + (value === undefined ? 0 : staleWhileRevalidateMs));
    if (usableMs <= 0) this.#entries?.delete(fill.id);
    else {
      const freshUntilMs = nowMs + Math.min(usableMs, freshMs);
      this.#entries?.set(fill.id, { value, revision, freshUntilMs, usableUntilMs: nowMs + usableMs });
    }
  }

  /** Drops what is older than an invalidation of one key, or of `allKeys`. */
  invalidate(id: string, revision: number): void {
    for (const fills of id === allKeys ? this.#fills.values() : [this.#fills.get(id) ?? []]) {
      for (const fill of fills) {
        fill.invalidatedAt = Math.max(fill.invalidatedAt, revision);
        fill.onInvalidated?.();
      }
    }
    if (id === allKeys) this.#empty();
    else if ((this.#entries?.peek(id)?.revision ?? Infinity) < revision) this.#entries?.delete(id);
  }
}
