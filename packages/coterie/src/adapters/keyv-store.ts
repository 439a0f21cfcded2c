import { EventEmitter } from 'node:events';
import { clear, type AnyKv, type Kv } from '@coterie/kv';
import { CallOrder } from './call-order.js';
import { adapterView, keysWith, readValues, storedTtlMs } from './text-store.js';

/** Options of {@link KeyvCoterie}. */
export interface KeyvCoterieOptions {
  /** The prefix of all keys. Default `'keyv/'`. */
  prefix?: string | undefined;
}

/** A Keyv storage adapter. Create one for each `Keyv` instance, because Keyv sets its `namespace`. */
export class KeyvCoterie extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for the dialects on its own list, of which etcd is the closest. */
  readonly opts = { dialect: 'etcd', url: '' };
  /** Set by Keyv. */
  namespace: string | undefined;
  readonly #kv: Kv;
  readonly #order: CallOrder;

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(kv: AnyKv, options: KeyvCoterieOptions = {}) {
    super();
    this.#kv = adapterView(kv, options, { prefix: true }, 'keyv/');
    this.#order = new CallOrder(this.#kv);
  }

  /** Returns the value as Keyv serialized it. */
  async get<Value>(key: string): Promise<Value | undefined> {
    const view = this.#view;
    return (await this.#order.run('read', [key], () => view.get(key)))?.value as Value | undefined;
  }

  /** Returns values in the order of the keys. */
  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    const view = this.#view;
    return (await this.#order.run('read', keys, () => readValues(view, keys))) as (Value | undefined)[];
  }

  /** @param ttl in ms. Keyv hides an expired value itself; the store's TTL frees its space. */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    const view = this.#view;
    await this.#order.run('write', [key], () => view.put(key, value, { ttlMs: ttl ? storedTtlMs(ttl) : undefined }));
    return true;
  }

  /** @returns whether the key existed */
  async delete(key: string): Promise<boolean> {
    const view = this.#view;
    return (await this.#order.run('write', [key], () => view.delete(key))).deleted > 0;
  }

  /** Deletes the keys of this namespace. */
  async clear(): Promise<void> {
    const view = this.#view;
    await this.#order.clear(() => clear(view, { all: true }));
  }

  /** Yields the keys and values of this namespace. */
  async *iterator<Value>(): AsyncGenerator<[string, Awaited<Value>], void> {
    const view = this.#view;
    await this.#order.list(() => Promise.resolve());
    for await (const keys of keysWith(view, '')) {
      for (const [at, value] of (await readValues(view, keys)).entries()) {
        if (value !== undefined) yield [keys[at]!, value as Awaited<Value>];
      }
    }
  }

  /** Keyv's own key prefix can be turned off, so it cannot separate namespaces. */
  get #view(): Kv {
    return this.#kv.namespace(`${encodeURIComponent(this.namespace ?? '')}/`);
  }
}
