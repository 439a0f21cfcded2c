import { CoterieError } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { smallPutMsMax } from './bounds.js';
import type { CapacitiesWorld } from './capacities-world.js';
import { keepsUp } from './keeps-up.js';

/** The default of the recipes' sessions. */
export const leaseTtlMs = 10_000;

/** The program of one process. It holds a lease and reads, and makes either bulk writes or small puts. */
export class Application {
  reads = 0;
  /** The keys of its acknowledged puts. */
  readonly stored: string[] = [];
  /** The duration of each round of its bulk writes. */
  readonly roundsMs: number[] = [];
  readonly smallPuts: { readonly startMs: number; readonly endMs: number }[] = [];
  readonly keepsUp: boolean;
  #running = true;

  constructor(
    readonly world: CapacitiesWorld,
    readonly at: number,
    readonly kv: Kv,
  ) {
    this.keepsUp = keepsUp(world.drawn, at);
  }

  /** Resolves after `stop`. */
  async run(): Promise<void> {
    const { world, at, kv } = this;
    await world.sleep(100 * at);
    const lease = await kv.lease({ ttlMs: leaseTtlMs });
    lease.signal.addEventListener('abort', () => this.#suffers('has lost its lease'));
    const repeat = async (call: () => Promise<unknown>): Promise<void> => {
      while (this.#running) await Promise.all([this.#attempt(call()), world.sleep(150 * world.machines.length)]);
    };
    const get = (): Promise<unknown> => kv.get(`small/${at}`).then(() => this.reads++);
    await Promise.all([repeat(get), !world.drawn.writers.includes(at) && repeat(() => this.#smallPut())]);
  }

  stop(): void {
    this.#running = false;
  }

  /** Each round begins on time, whether or not the previous one has ended. */
  async writeBulk(): Promise<void> {
    const { world, at } = this;
    const { values, valueBytes, rounds = 1, everyMs = 0 } = world.drawn;
    const value = 'v'.repeat(valueBytes);
    const write = async (_: unknown, round: number): Promise<void> => {
      if (round > 0) await world.sleep(round * everyMs);
      const startMs = world.time.now;
      const keys = Array.from({ length: values }, (_, n) => `${at}/${round * values + n}`);
      await Promise.all(keys.map((key) => this.#attempt(this.#put(key, value))));
      this.roundsMs[round] = world.time.now - startMs;
    };
    await Promise.all(Array.from({ length: rounds }, write));
  }

  async #smallPut(): Promise<void> {
    const { time, drawn } = this.world;
    const startMs = time.now;
    await this.#put(`small/${this.at}`, 'v');
    this.smallPuts.push({ startMs, endMs: time.now });
    const tookMs = Math.round(time.now - startMs);
    const allowedMs = Math.round(smallPutMsMax(drawn));
    if (tookMs > allowedMs) this.#suffers(`took ${tookMs} of ${allowedMs} ms for a small put`);
  }

  async #put(key: string, value: string): Promise<void> {
    await this.kv.put(key, value);
    this.stored.push(key);
  }

  async #attempt(call: Promise<unknown>): Promise<void> {
    await call.catch((error: unknown) => {
      if (error instanceof CoterieError && error.outcome === 'unknown') this.world.unknown++;
      this.#suffers(`had a call that failed: ${String(error)}`);
    });
  }

  #suffers(what: string): void {
    if (this.keepsUp) this.world.report(`process ${this.at} ${what}`);
    else this.world.counts.add('left behind');
  }
}
