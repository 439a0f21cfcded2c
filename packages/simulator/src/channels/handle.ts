import { CoterieError } from '@coterie/errors';
import { KvLifecycle, KvRoot, type CallOptions, type Kv, type KvEngine } from '@coterie/kv';
import { epochMs } from '../sim-member.js';
import type { HostProcess } from './host.js';
import { valueOf, type Connection, type Party, type Published, type Subscribed } from './ledger.js';
import type { WorldParts } from './world-parts.js';

/** A subscription, from the moment of its call. */
export interface Listening {
  readonly record: Subscribed;
  /** Resolves with whether it has started. */
  readonly started: Promise<boolean>;
  close(): void;
}

/** One handle of the public API. It records its calls and their results in the ledger. */
export class Handle implements Party {
  readonly name: string;
  readonly kv: Kv;
  readonly subscriptions = new Set<Listening>();
  connection: Connection;
  isOpen = true;
  /** Its calls of `publish` and `subscribe` that have not settled. */
  pending = 0;
  readonly #world: WorldParts;
  readonly #lifecycle = new KvLifecycle();
  #revision = 0;

  constructor(
    world: WorldParts,
    readonly owner: HostProcess,
    kind: string,
    engine: KvEngine,
  ) {
    const { host, process } = owner;
    const clock = { ...world.usage.watched(process.clock), wallNow: () => epochMs + process.now };
    this.#world = world;
    this.name = `${host.name}/${kind}`;
    this.connection = { member: host.role === 'client' ? undefined : host };
    this.kv = new KvRoot(engine, { clock, scheduler: process.turns, lifecycle: this.#lifecycle });
  }

  /** @returns whether the write was acknowledged */
  async put(opts?: CallOptions): Promise<boolean> {
    try {
      const { revision } = await this.kv.put(this.name, 'v', opts);
      this.#revision = Math.max(this.#revision, revision);
      this.#world.counts.add('put');
      return true;
    } catch (error) {
      this.#failed('put', error);
      return false;
    }
  }

  /** @param more.answers is recorded for a reply */
  publish(
    channel: string,
    bytes: number,
    { answers, ...opts }: CallOptions & Pick<Published, 'answers'> = {},
  ): { readonly message: Published; readonly settled: Promise<void> } {
    const message = this.#world.ledger.publish({ publisher: this, channel, bytes, revision: this.#revision });
    if (answers !== undefined) message.answers = answers;
    const settle = (outcome: NonNullable<Published['outcome']>): void => {
      this.pending--;
      message.outcome = outcome;
      message.connection = this.connection;
      this.#world.counts.add(`publish ${outcome}`);
    };
    const failed = (error: unknown): void => {
      this.#failed('publish', error);
      settle(error instanceof CoterieError && error.outcome === 'not-applied' ? 'not-applied' : 'unknown');
    };
    this.pending++;
    return {
      message,
      settled: this.kv.publish(channel, valueOf(message), opts).then(() => settle('accepted'), failed),
    };
  }

  /** A name that ends with a slash is a prefix. */
  subscribe(name: string, onMessage?: (message: Published) => void): Listening {
    const { ledger, random } = this.#world;
    const record = ledger.subscribe(this, name, name.endsWith('/'));
    const aborter = new AbortController();
    let end = (): void => aborter.abort();
    const close = (): void => {
      this.subscriptions.delete(listening);
      record.hasEnded = true;
      end();
    };
    const start = async (): Promise<boolean> => {
      const subscription = await this.kv.subscribe(
        record.isPrefix ? { prefix: name } : name,
        (received) => {
          const message = this.owner.dead ? undefined : ledger.receive(record, received);
          if (message !== undefined) onMessage?.(message);
        },
        { signal: aborter.signal, onGap: (gap) => (this.owner.dead ? undefined : ledger.gap(record, gap)) },
      );
      record.startedAt = ledger.messages.length;
      if (random.chance(0.7)) end = () => void subscription.close();
      subscription.signal.addEventListener('abort', () => {
        if (!record.hasEnded && this.isOpen && !this.owner.host.isLeaving)
          this.#world.report(`ended: ${String(record)}, by ${String(subscription.signal.reason)}`);
        record.hasEnded = true;
      });
      return true;
    };
    const failed = (error: unknown): boolean => {
      if (!record.hasEnded) this.#failed('subscribe', error);
      close();
      return false;
    };
    this.pending++;
    const started = start().catch(failed);
    void started.then(() => this.pending--);
    const listening = { record, started, close };
    this.subscriptions.add(listening);
    return listening;
  }

  /** Closes the handle with its subscriptions, but leaves its engine running. */
  async close(): Promise<void> {
    this.isOpen = false;
    await this.#lifecycle.runHandlers((error) => this.#world.report(`close: ${String(error)}`));
    this.#lifecycle.close();
    this.abandon();
  }

  /** Records that the handle is gone. */
  abandon(): void {
    this.isOpen = false;
    for (const { record } of this.subscriptions) record.hasEnded = true;
  }

  #failed(call: string, error: unknown): void {
    const { drawn } = this.#world;
    const hasFaults = drawn.scenario !== 'calm' && drawn.scenario !== 'thin link';
    const isExpected = error instanceof CoterieError && (hasFaults || error.code === 'ERR_ABORTED');
    if (!isExpected && this.isOpen) this.#world.report(`failed call: ${call} of ${this.name}, with ${String(error)}`);
  }
}
