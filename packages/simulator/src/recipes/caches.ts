import type { SeededRandom } from '@coterie/raft/testing';
import { createCache, type Cache, type CacheStore } from '@coterie/recipes';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

/** A version of a key, and a revision: of its invalidation, or the one that a cache had applied when it was read. */
interface Versioned {
  readonly version: number;
  readonly revision: number;
}

/** One key of the source. */
interface Row {
  readonly key: string;
  version: number;
  readonly invalidations: Versioned[];
  readonly reads: Versioned[];
}

interface Client {
  readonly cache: Cache<number>;
  /** By key, the revision of this cache's own last invalidation. */
  readonly written: Map<string, number>;
}

/** Caches with slow loads, over a level 2 that never deletes or expires an entry. */
export class Caches extends RecipeUse {
  override readonly counts = ['cache read', 'cache load', 'cache invalidation', 'entry found in level 2'];
  readonly #rows: readonly Row[] = ['a', 'b'].map((key) => ({ key, version: 0, invalidations: [], reads: [] }));
  readonly #clients = new Map<RecipeProcess, Client>();
  readonly #shared = new Map<string, string>();

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const client = this.#clientIn(app, random);
    for (let n = 1 + random.nextInt(20); n > 0; n--) {
      const row = random.pick(this.#rows);
      await (random.chance(0.2) ? this.#change(client, row, random.chance(0.1)) : this.#read(client, row));
      await app.rest(random.nextInt(100));
    }
  }

  async #change({ cache, written }: Client, row: Row, clears: boolean): Promise<void> {
    const version = ++row.version;
    const opts = { timeoutMs: 3000 };
    const { revision } = await (clears ? cache.clear(opts) : cache.invalidate(row.key, opts));
    this.context.count('cache invalidation');
    written.set(row.key, Math.max(revision, written.get(row.key) ?? 0));
    row.invalidations.push({ version, revision });
    for (const read of row.reads) this.#check(row, read, { version, revision });
  }

  async #read({ cache, written }: Client, row: Row): Promise<void> {
    const revision = Math.max(cache.revision, written.get(row.key) ?? 0);
    const read = { version: (await cache.get(row.key))!, revision };
    this.context.count('cache read');
    row.reads.push(read);
    for (const invalidation of row.invalidations) this.#check(row, read, invalidation);
  }

  #check({ key }: Row, read: Versioned, invalidation: Versioned): void {
    if (invalidation.revision > read.revision || invalidation.version <= read.version) return;
    this.context.report(
      `cache: version ${read.version} of ${key} was served at revision ${read.revision}, ` +
        `but version ${invalidation.version} was announced at ${invalidation.revision}`,
    );
  }

  #clientIn(app: RecipeProcess, random: SeededRandom): Client {
    const known = this.#clients.get(app);
    if (known !== undefined) return known;
    const l2: CacheStore = {
      get: (key) => {
        if (this.#shared.has(key)) this.context.count('entry found in level 2');
        return this.#shared.get(key);
      },
      set: async (key, value) => {
        await app.rest(random.nextInt(200));
        this.#shared.set(key, value);
      },
      delete: () => undefined,
    };
    const cache = createCache<number>(app.kv, {
      name: 'rows',
      clock: app.clock,
      l2: random.chance(0.8) ? l2 : undefined,
      ttlMs: random.pick([300, 10_000]),
      staleWhileRevalidateMs: random.pick([0, 2000]),
      maxStaleMs: random.pick([4000, Infinity]),
      load: async (key) => {
        this.context.count('cache load');
        const { version } = this.#rows.find((row) => row.key === key)!;
        await app.rest(random.nextInt(random.pick([5, 300])));
        return version;
      },
    });
    const client = { cache, written: new Map<string, number>() };
    this.#clients.set(app, client);
    return client;
  }
}
