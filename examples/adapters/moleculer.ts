// A transporter and a cacher for Moleculer 0.15. Each takes a handle, and never closes it.
import { createLocks, type Kv, type Lock, type Locks } from 'coterie';
import { Cachers, Serializers, Transporters, type ServiceBroker } from 'moleculer';

type CacherOptions = Omit<Cachers.Memory['opts'], 'clone'>;
type Unlock = () => Promise<void>;

const bufferOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

/** Sends Moleculer's packets over channels. Set the broker's `requestTimeout`, or a lost call may wait forever. */
export class CoterieTransporter extends Transporters.Base {
  readonly #kv: Kv<string, Uint8Array>;
  #connection = new AbortController();

  constructor({ kv }: { kv: Kv }) {
    super({});
    this.#kv = kv.withEncoding({ value: 'bytes' });
  }

  async connect(): Promise<void> {
    this.#connection = new AbortController();
    await this.onConnected();
  }

  async disconnect(): Promise<void> {
    this.connected = false;
    this.#connection.abort();
  }

  async subscribe(command: string, nodeID?: string): Promise<void> {
    const channel = this.getTopicName(command, nodeID);
    await this.#kv.subscribe(channel, ({ value }) => this.receive(command, bufferOf(value)), {
      signal: this.#connection.signal,
      // The next heartbeat repairs a lost INFO or DISCOVER, and a lost call ends in its timeout.
      onGap: () => {},
    });
  }

  send(channel: string, packet: Buffer): Promise<void> {
    return this.#kv.publish(channel, packet);
  }

  // Channels do not balance, so the broker does, and never calls these two.
  async subscribeBalancedRequest(): Promise<void> {}
  async subscribeBalancedEvent(): Promise<void> {}
}

/** The options of every Moleculer cacher, and the name or options of a serializer (default: JSON). */
export interface CoterieCacherOptions extends CacherOptions {
  serializer?: Parameters<typeof Serializers.resolve>[0];
}

/** Stores cached results in keys. Set `ttl`, in seconds, because a full store evicts nothing. */
export class CoterieCacher extends Cachers.Base<CoterieCacherOptions> {
  readonly #kv: Kv<string, Uint8Array>;
  readonly #locks: Locks<Kv>;
  readonly #serializer: Serializers.Base;
  /** Moleculer does not await `set`, but expects later calls to come after it, as on one Redis connection. */
  readonly #writing = new Map<string, Promise<unknown>>();
  declare prefix: string;

  constructor({ kv, ...options }: CoterieCacherOptions & { kv: Kv }) {
    // Keys and the names of locks are limited, so Moleculer must hash long parameters.
    super({ maxParamsLength: 256, ...options });
    this.#kv = kv.withEncoding({ value: 'bytes' });
    this.#locks = createLocks(kv);
    this.#serializer = Serializers.resolve(options.serializer ?? 'JSON');
  }

  override init(broker: ServiceBroker): void {
    super.init(broker);
    this.#serializer.init(broker);
    this.connected = true;
  }

  async close(): Promise<void> {
    await Promise.all(this.#writing.values());
  }

  async get(key: string): Promise<Record<string, unknown> | null> {
    await this.#writing.get(key);
    const entry = await this.#kv.get(this.#nameOf(key));
    const data: unknown = entry ? this.#serializer.deserialize(bufferOf(entry.value)) : this.opts.missingResponse;
    return data as Record<string, unknown> | null;
  }

  /** `ttl` is the time left in seconds, or null for a key that is missing or does not expire. */
  async getWithTTL(key: string): Promise<{ data: unknown; ttl: number | null }> {
    await this.#writing.get(key);
    const [data, ms = Infinity] = await Promise.all([this.get(key), this.#kv.ttl(this.#nameOf(key))]);
    return { data, ttl: ms === Infinity ? null : Math.ceil(ms / 1000) };
  }

  /** Logs a failed write, such as that of a value that is too large. A rejection would end the process. */
  async set(key: string, data: unknown, ttl?: number | null): Promise<void> {
    const seconds = ttl ?? this.opts.ttl;
    const writing = this.#put(key, data, seconds).catch((error: unknown) => {
      this.logger.error(`The result for ${key} was not cached.`, error);
    });
    this.#writing.set(key, writing);
    await writing;
    if (this.#writing.get(key) === writing) this.#writing.delete(key);
  }

  async del(keys: string | string[]): Promise<void> {
    await Promise.all([keys].flat().map((key) => this.#kv.delete(this.#nameOf(key))));
  }

  /** In a pattern, `*` matches any text, as in Moleculer's Redis cacher. There are no other wildcards. */
  async clean(patterns: string | string[] = '*'): Promise<void> {
    for (const pattern of [patterns].flat()) {
      const parts = pattern.split(/\*+/);
      const matcher = new RegExp(`^${parts.map((part) => part.replace(/\W/g, '\\$&')).join('.*')}$`, 's');
      const keys = (await this.#keys(parts[0])).filter((key) => matcher.test(key));
      // Calls that start together share a commit, but a handle limits its pending calls.
      while (keys.length > 0) await this.del(keys.splice(-1000));
    }
  }

  override async getCacheKeys(): Promise<{ key: string }[]> {
    return (await this.#keys()).map((key) => ({ key }));
  }

  async lock(key: string, durationMs?: number): Promise<Unlock> {
    return this.#limit(await this.#locks.mutex(this.#nameOf(key)).acquire(), durationMs);
  }

  async tryLock(key: string, durationMs?: number): Promise<Unlock> {
    const lock = await this.#locks.mutex(this.#nameOf(key)).tryAcquire();
    if (!lock) throw new Error(`${key} is locked`);
    return this.#limit(lock, durationMs);
  }

  /** Replaces half an emoji, at which Moleculer may cut long parameters. Its hash keeps such keys distinct. */
  #nameOf(key: string): string {
    return Buffer.from(this.prefix + key).toString();
  }

  async #put(key: string, data: unknown, seconds: number | undefined): Promise<void> {
    const value = this.#serializer.serialize(data as Record<string, unknown>);
    await this.#kv.put(this.#nameOf(key), value, seconds ? { ttlMs: seconds * 1000 } : {});
  }

  async #keys(start = ''): Promise<string[]> {
    await Promise.all(this.#writing.values());
    const keys = [];
    for await (const { key } of this.#kv.iterate({ prefix: this.prefix + start }))
      keys.push(key.slice(this.prefix.length));
    return keys;
  }

  /** Moleculer relies on the duration if an action hangs, and does not catch every error of an unlock. */
  #limit(lock: Lock, durationMs = 15_000): Unlock {
    const unlock = async (): Promise<void> => {
      clearTimeout(timer);
      await lock.release().catch((error: unknown) => this.logger.error('A cache lock was not released.', error));
    };
    const timer = setTimeout(() => void unlock(), durationMs).unref();
    return unlock;
  }
}
