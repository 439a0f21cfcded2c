import { setImmediate as turn } from 'node:timers/promises';
import { CoterieError } from '@coterie/errors';
import { createKv, op, type AnyOp, type Kv } from '@coterie/kv';
import type { WriteRequest } from '@coterie/kv/commands';
import { vi } from 'vitest';
import { createTopics, type Topic } from '../../src/index.js';
import { sortable } from '../../src/kernel/numbers.js';
import { World, type Process } from '../world.js';

export const messages = { prefix: '~recipes/topic/orders/messages/' };
export const trimmedKey = '~recipes/topic/orders/trimmed';

interface Stored {
  readonly key: string;
  readonly modRevision: number;
}

const isTrim = (request: WriteRequest): boolean =>
  request.kind === 'txn' && request.success[0]?.kind === 'txn' && request.success[1]?.kind === 'delete';

/** A topic with several publishers, which checks each write of a trim against the messages just before it. */
export class BusyTopic {
  readonly world = new World({ timesRecipes: true });
  /** The test's own handle, whose calls are neither delayed nor lost. */
  readonly kv: Kv;
  readonly processes: Process[];
  readonly faults: string[] = [];
  /** The `retention.count` of new handles. */
  count = 300;
  /** The fewest messages that a trim may leave. */
  floor = this.count;
  /** Decides whether a write of a trim is lost. */
  loses: ((request: WriteRequest) => boolean) | undefined;
  counts = 0;
  listings = 0;
  #state: number;
  #oldSequence = 0;

  constructor(seed: number, publishers: number) {
    this.#state = (seed * 7_919) % 2_147_483_647;
    this.processes = Array.from({ length: publishers }, (_, at) => this.world.process(`publisher-${at}`));
    const { engine } = this.world;
    const write = engine.write.bind(engine);
    const range = engine.range.bind(engine);
    const get = engine.get.bind(engine);
    this.kv = createKv(Object.assign(Object.create(null) as typeof engine, { write, range, get }));
    vi.spyOn(engine, 'write').mockImplementation(async (request, control) => {
      if (!isTrim(request)) return write(request, control);
      if (this.loses?.(request) === true) throw new CoterieError('ERR_TIMEOUT', { message: 'lost' });
      const before = engine.state.revision;
      const result = await write(request, control);
      if (result.revision > before) await this.#check(result.revision);
      return result;
    });
    // Answers are late, so that the steps of several trims interleave.
    vi.spyOn(engine, 'range').mockImplementation(async (request, control) => {
      if (request.countOnly) this.counts++;
      if (request.limit > 1 && request.revision === undefined) this.listings++;
      const result = await range(request, control);
      for (let turns = this.below(4); turns > 0; turns--) await turn();
      return result;
    });
  }

  get step(): number {
    return this.count / 10;
  }

  below(n: number): number {
    this.#state = (this.#state * 48_271) % 2_147_483_647;
    return this.#state % n;
  }

  anyProcess(): Process {
    return this.processes[this.below(this.processes.length)]!;
  }

  topicOf({ kv }: Process, ms?: number): Topic<number> {
    const randomBytes = (length: number): Uint8Array => Uint8Array.from({ length }, () => this.below(256));
    return createTopics(kv, { logger: false, randomBytes }).topic('orders', { retention: { count: this.count, ms } });
  }

  /** Publishes through the given processes at once, and waits for the trims. */
  async publish(total: number, processes = this.processes): Promise<void> {
    const topics = processes.map((process) => this.topicOf(process, 86_400_000));
    await Promise.all(Array.from({ length: total }, (_, n) => topics[this.below(topics.length)]!.publish(n)));
    await this.settle();
  }

  /** Publishes and trims as release 0.9.0 does, which lists the topic each time. */
  async publishAsOldRelease(total: number): Promise<void> {
    const { kv } = this;
    for (let n = 0; n < total; n++) await kv.put(`${messages.prefix}old-${sortable(this.#oldSequence++)}`, '0');
    const excess = (await this.stored()).slice(0, -this.count);
    for (let at = 0; at < excess.length; at += 120) {
      const batch = excess.slice(at, at + 120);
      const { key, modRevision } = batch.at(-1)!;
      const last = `${sortable(modRevision)}-${key.slice(messages.prefix.length)}`;
      const record = op.txn({ compare: [kv.cmp.value(trimmedKey, '>=', last)], failure: [op.put(trimmedKey, last)] });
      await kv.txn({ success: [record, ...batch.map((each): AnyOp => op.delete(each.key))] });
    }
  }

  async settle(): Promise<void> {
    for (let n = 0; n < 3; n++) await this.world.settle();
  }

  /** The messages in delivery order. */
  async stored(revision?: number): Promise<Stored[]> {
    const { entries } = await this.kv.range(messages, { keysOnly: true, revision });
    return entries.toSorted((x, y) => x.modRevision - y.modRevision);
  }

  async #check(revision: number): Promise<void> {
    const before = await this.stored(revision - 1);
    const after = await this.stored(revision);
    if (after.length === before.length) return;
    if (after.length < this.floor) this.faults.push(`${after.length} messages at revision ${revision}`);
    const newest = before.slice(-after.length);
    if (after.some(({ key }, at) => key !== newest[at]!.key)) this.faults.push(`a hole at revision ${revision}`);
  }
}
