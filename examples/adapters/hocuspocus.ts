// An extension for Hocuspocus 4. It keeps the protocol of Hocuspocus's Redis extension, but sends its messages over
// channels, and replaces its Redlock with a mutex. It takes a handle, and never closes it.
import { randomUUID } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { Redis, type Configuration, type RedisInstance } from '@hocuspocus/extension-redis';
import type { afterStoreDocumentPayload, onChangePayload, onStoreDocumentPayload } from '@hocuspocus/server';
import { createLocks, type Kv, type Lock, type Locks } from 'coterie';

type Setting = 'identifier' | 'prefix' | 'lockTimeout' | 'disconnectDelay' | 'awaitInitialSyncTimeout';

/** The handle, and those options of the Redis extension that do not describe a connection. */
export interface CoterieOptions extends Partial<Pick<Configuration, Setting>> {
  kv: Kv;
}

/** Longer than the 10 s for which a crashed server keeps its lock. After it, the document stays in memory. */
const lockWaitMs = 30_000;

/** Keeps the documents of several servers in sync, and lets one server at a time store a document. */
export class Coterie extends Redis {
  readonly #locks: Locks<Kv>;
  readonly #held = new Map<string, Lock>();
  #resync: NodeJS.Immediate | undefined;

  constructor({ kv, ...options }: CoterieOptions) {
    const channels = new Channels(kv);
    super({ ...options, createClient: () => channels as unknown as RedisInstance });
    this.#locks = createLocks(kv);
    // One break is reported by the subscription of every document.
    channels.on('gap', () => (this.#resync ??= setImmediate(() => this.#resyncDocuments())));
  }

  /**
   * Waits for the lock, where the Redis extension gives up. Hocuspocus would then unload the document unsaved, although
   * the holder may have crashed, or failed to store it.
   */
  override async onStoreDocument({ documentName }: onStoreDocumentPayload): Promise<void> {
    const mutex = this.#locks.mutex(`${this.configuration.prefix}:${documentName}`);
    const lock = await mutex.acquire({ timeoutMs: lockWaitMs });
    this.#held.set(documentName, lock);
    // If the database's hook throws, Hocuspocus skips `afterStoreDocument`, and relies on the lock's duration.
    const timer = setTimeout(() => void lock.release().catch(console.error), this.configuration.lockTimeout).unref();
    lock.signal.addEventListener('abort', () => {
      clearTimeout(timer);
      if (this.#held.get(documentName) === lock) this.#held.delete(documentName);
    });
  }

  override async afterStoreDocument(payload: afterStoreDocumentPayload): Promise<void> {
    await this.#held.get(payload.documentName)?.release().catch(console.error);
    await super.afterStoreDocument(payload);
  }

  /** After a change, the extension exchanges the missing edits with the other servers, in both directions. */
  #resyncDocuments(): void {
    this.#resync = undefined;
    // There is no instance until a server has been configured with this extension.
    for (const [documentName, document] of this.instance?.documents ?? []) {
      void this.onChange({ documentName, document } as onChangePayload);
    }
  }
}

/** The few calls that the Redis extension makes on its clients. */
class Channels extends EventEmitter {
  readonly #kv: Kv<string, Uint8Array>;
  readonly #id = randomUUID();
  readonly #subscriptions = new Map<string, AbortController>();

  constructor(kv: Kv) {
    super();
    this.#kv = kv.withEncoding({ value: 'bytes' });
  }

  /** Never rejects, because the extension does not catch the error of a reply. */
  publish(channel: string, message: Buffer): Promise<void> {
    return this.#kv.publish(channel, message).catch(console.error);
  }

  subscribe(channel: string, done: (error?: unknown) => void): void {
    this.unsubscribe(channel);
    const subscription = new AbortController();
    this.#subscriptions.set(channel, subscription);
    // The extension subscribes to its replies only once, perhaps before the cluster has formed.
    const options = { signal: subscription.signal, timeoutMs: Infinity, onGap: () => void this.emit('gap') };
    const receive = ({ value }: { value: Uint8Array }): void => {
      this.emit('messageBuffer', Buffer.from(channel), Buffer.from(value.buffer, value.byteOffset, value.length));
    };
    Promise.all([
      this.#kv.subscribe(channel, receive, options),
      // `subscribers` counts a handle once, and servers may share one. So each server also has a channel of its own.
      this.#kv.subscribe(`${channel}\0${this.#id}`, () => {}, options),
    ]).then(() => done(), done);
  }

  unsubscribe(channel: string): void {
    this.#subscriptions.get(channel)?.abort();
    this.#subscriptions.delete(channel);
  }

  /** Counts the servers that have a document open. */
  async pubsub(_command: 'NUMSUB', channel: string): Promise<[string, number]> {
    return [channel, (await this.#kv.subscribers({ prefix: `${channel}\0` })).length];
  }

  quit(): void {
    this.disconnect();
  }

  disconnect(): void {
    for (const channel of this.#subscriptions.keys()) this.unsubscribe(channel);
  }
}
