import { setTimeout as sleep } from 'node:timers/promises';
import { createConfig, type ConfigClient, type ConfigNamespace, type Peer } from 'coterie';
import { machineMs } from '../machine-ms.js';

/** A request to one measured process. */
export type ConfigOrder =
  /** Publishes the first release. */
  | { readonly do: 'prepare' }
  /** Replaces the clients of this process. Each new one has one listener. */
  | { readonly do: 'listen'; readonly clients: number; readonly report: boolean }
  /** Publishes the next release, and returns when `publish()` was called, by `machineMs`. */
  | { readonly do: 'publish'; readonly round: number }
  /** Returns when the last listener of this process got that release, by `machineMs`. */
  | { readonly do: 'await'; readonly round: number }
  /** Returns calls of `get` per second. */
  | { readonly do: 'get'; readonly ms: number };

type Items = Record<string, number>;

/** The number of items in a release. */
export const itemCount = 100;
const keys = Array.from({ length: itemCount }, (_, n) => `service.setting-${n}`);
const roundKey = 'round';
const deliveryMsMax = 30_000;
const passesPerClockRead = 1_000;

/** The part of a measured process that publishes, listens and reads configuration. */
export class ConfigWork {
  readonly #peer: Peer;
  #handle: ConfigNamespace<Items> | undefined;
  #clients: ConfigClient<Items>[] = [];
  /** By round: how many listeners were called, and when the last one was. */
  readonly #deliveries = new Map<number | undefined, { calls: number; lastMs: number }>();

  constructor(peer: Peer) {
    this.#peer = peer;
  }

  get #namespace(): ConfigNamespace<Items> {
    return (this.#handle ??= createConfig(this.#peer).namespace<Items>('bench'));
  }

  async do(order: ConfigOrder): Promise<number | null> {
    switch (order.do) {
      case 'prepare': {
        const draft = await this.#namespace.draft();
        await draft.replace(Object.fromEntries(keys.map((key, n) => [key, n]))).publish({ author: 'bench' });
        return null;
      }
      case 'listen':
        return this.#listen(order.clients, order.report);
      case 'publish': {
        const draft = (await this.#namespace.draft()).set(roundKey, order.round);
        const calledMs = machineMs();
        await draft.publish({ author: 'bench' });
        return calledMs;
      }
      case 'await':
        return this.#await(order.round);
      case 'get':
        return this.#get(order.ms);
    }
  }

  async #listen(clients: number, report: boolean): Promise<null> {
    await Promise.all(this.#clients.map((client) => client.close()));
    this.#clients = await Promise.all(
      Array.from({ length: clients }, (_, n) => this.#namespace.client({ instanceId: `${process.pid}-${n}`, report })),
    );
    for (const client of this.#clients) {
      client.on(roundKey, (round) => {
        const calls = (this.#deliveries.get(round)?.calls ?? 0) + 1;
        this.#deliveries.set(round, { calls, lastMs: machineMs() });
      });
    }
    return null;
  }

  async #await(round: number): Promise<number> {
    const untilMs = machineMs() + deliveryMsMax;
    while (machineMs() < untilMs) {
      const delivery = this.#deliveries.get(round);
      if (delivery?.calls === this.#clients.length) return delivery.lastMs;
      await sleep(5);
    }
    throw new Error(`release ${round} did not reach every listener within ${deliveryMsMax} ms`);
  }

  /** Reads all keys in turn and checks the sum, so that the compiler can neither drop nor hoist a call. */
  #get(ms: number): number {
    const client = this.#clients[0]!;
    const startMs = performance.now();
    let [passes, sum] = [0, 0];
    do {
      for (let i = 0; i < passesPerClockRead; i++) for (const key of keys) sum += client.get(key, 0);
      passes += passesPerClockRead;
    } while (performance.now() - startMs < ms);
    const seconds = (performance.now() - startMs) / 1000;
    if (sum !== (passes * itemCount * (itemCount - 1)) / 2) throw new Error('get() returned a wrong value');
    return (passes * itemCount) / seconds;
  }
}
