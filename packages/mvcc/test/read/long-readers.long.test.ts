import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, it } from 'vitest';
import { openStore, type KvStore } from '../../src/index.js';
import { readBackup } from '../../src/backup/read-backup.js';
import { everSplit } from '../../../store/test/ever-split.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

/**
 * Iterations and a backup stay open on real LevelDB while keys are overwritten and deleted and history is compacted.
 * `COTERIE_STORE_MB` sets the size of the store. At least that much is overwritten, and never less than 500 MB.
 */
const storeBytes = Number(process.env['COTERIE_STORE_MB'] ?? 60) * 1e6;
const overwrittenBytes = Math.max(500e6, storeBytes);
const valueBytes = 8_000;
const keyCount = Math.ceil(storeBytes / valueBytes);
const txnKeys = 100;
const rounds = 50;

const fresh = temporaryPaths();
const keyOf = (at: number): string => `key/${String(at).padStart(8, '0')}`;
const valueOf = (at: number, version: number): string => `${at}:${version};`.padEnd(valueBytes, `${version % 10}`);

/** The version of each key; 0 if it does not exist. */
type Model = Uint32Array;
type Entries = AsyncIterable<{ readonly key: string; readonly value: string }>;

/** Compares entries with a copy of the model, a share at a time. */
class Reader {
  readonly #entries: AsyncIterator<{ readonly key: string; readonly value: string }>;
  readonly #model: Model;
  readonly #order: readonly number[];
  #position = 0;

  constructor(entries: Entries, model: Model, reverse = false) {
    this.#entries = entries[Symbol.asyncIterator]();
    this.#model = model.slice();
    const order = [...model.keys()].filter((at) => model[at] !== 0);
    this.#order = reverse ? order.reverse() : order;
  }

  async read(count: number): Promise<this> {
    for (const at of this.#order.slice(this.#position, (this.#position += count))) {
      const next = await this.#entries.next();
      const found = next.done === true ? undefined : next.value;
      const [key, value] = [keyOf(at), valueOf(at, this.#model[at]!)];
      // One `expect` per entry would take most of the time.
      if (found?.key !== key || found.value !== value) expect(found).toMatchObject({ key, value });
    }
    return this;
  }

  async finish(): Promise<void> {
    await this.read(this.#order.length);
    expect((await this.#entries.next()).done).toBe(true);
  }
}

/** The backup advances only as fast as its entries are taken. */
async function* backedUp(store: KvStore): Entries {
  const stream = new PassThrough();
  const written = store.backup(stream);
  for await (const part of readBackup(stream)) {
    if (part.kind !== 'keys') continue;
    for (const { key, record } of part.items) yield { key, value: Buffer.from(record.value).toString() };
  }
  await written;
}

class Workload {
  readonly model: Model = new Uint32Array(keyCount);
  revision = 0;
  readonly #store: KvStore;
  readonly #random = new SeededRandom(320);
  #version = 0;

  constructor(store: KvStore) {
    this.#store = store;
  }

  async fill(): Promise<void> {
    const all = [...this.model.keys()];
    for (let at = 0; at < keyCount; at += txnKeys) await this.#write(all.slice(at, at + txnKeys), []);
  }

  /** Overwrites random keys, deletes one for every ten, and reads some back. */
  async churn(bytes: number): Promise<void> {
    for (let written = 0; written < bytes; written += txnKeys * valueBytes) {
      const picked = new Set<number>();
      while (picked.size < 1.1 * txnKeys) picked.add(this.#random.nextInt(keyCount));
      await this.#write([...picked].slice(0, txnKeys), [...picked].slice(txnKeys));
      const at = this.#random.nextInt(keyCount);
      const version = this.model[at]!;
      expect((await this.#store.get(keyOf(at)))?.value).toBe(version === 0 ? undefined : valueOf(at, version));
    }
  }

  async #write(put: readonly number[], deleted: readonly number[]): Promise<void> {
    const { op } = this.#store;
    const version = ++this.#version;
    const success = [
      ...put.map((at) => op.put(keyOf(at), valueOf(at, version))),
      ...deleted.map((at) => op.delete(keyOf(at))),
    ];
    ({ revision: this.revision } = await this.#store.txn({ success }));
    for (const at of put) this.model[at] = version;
    for (const at of deleted) this.model[at] = 0;
  }
}

it(
  'open iterations and a backup keep their revision during overwrites, deletes and compactions',
  { timeout: 3_600_000 },
  async () => {
    const dir = fresh();
    // Each open reader keeps a memtable or two in memory, and their total is limited.
    const options = { dir, requestTimeoutMs: 600_000, closeTimeoutMs: 600_000, limits: { checkpointBytes: 16 << 20 } };
    const store = await openStore(options);
    const workload = new Workload(store);
    const iteration = (of: KvStore, reverse: boolean): Promise<Reader> =>
      new Reader(of.iterate({ all: true }, { reverse }), workload.model, reverse).read(1);
    await workload.fill();

    const readers = [await iteration(store, false)];
    let brief = await iteration(store, false);
    for (let round = 1; round <= rounds; round++) {
      await workload.churn(overwrittenBytes / rounds);
      await store.compact(workload.revision);
      if (round === 3) readers.push(await new Reader(backedUp(store), workload.model).read(1));
      if (round === 10) readers.push(await iteration(store, true));
      for (const reader of readers) await reader.read(Math.ceil(keyCount / rounds / 2));
      if (round % 17 !== 0) continue;
      await brief.finish();
      brief = await iteration(store, round % 2 === 0);
    }
    const level = join(dir, 'store', 'store-1');
    expect(existsSync(join(level, 'spill'))).toBe(true);
    for (const reader of [...readers, brief]) await reader.finish();
    await expect.poll(() => existsSync(join(level, 'spill')), { timeout: 60_000 }).toBe(false);
    await store.close();

    const { keys, compactions } = everSplit(join(level, 'kv'));
    expect(keys).toEqual([]);
    expect(compactions).toBeGreaterThan(5);
    await using reopened = await openStore(options);
    await (await iteration(reopened, false)).finish();
  },
);
