import { randomBytes } from 'node:crypto';
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { runTurn, type Admit, type TurnLimit, type TurnResult } from '../method/turn-limit.js';
import type { LoadOptions } from './worker-messages.js';

/** One put of the system that is measured. */
export type Put = (key: string, value: string) => Promise<unknown>;

/** What a workload needs besides its operation. */
export interface LoadHooks {
  /** The operation can finish without I/O, so its loops must yield, or the process would stop serving. */
  readonly local?: boolean;
  /** Runs after the last operation. */
  readonly release?: () => Promise<unknown>;
}

/** Puts that go on until they are stopped, and what is counted of them. */
export interface Load {
  /** In microseconds. */
  readonly histogram: RecordableHistogram;
  readonly errors: Readonly<Record<string, number>>;
  readonly puts: number;
  /** Runs one turn of a load that was started with `inTurns`. */
  run(limit: TurnLimit): Promise<TurnResult>;
  /** Forgets what was counted. */
  reset(): void;
  stop(): Promise<void>;
}

/** So many different values, and random ones, so that nothing compresses them away. */
export const differentValues = 1024;
/** Large values are fewer. */
const valueBytesMax = 16 << 20;
const localOpsPerIteration = 16;
/** An open loop begins what has become due so often. */
const tickMs = 1;
/** A client that was refused waits for so long. */
const refusedMs = 5;

/** Values of this size that do not compress. */
export function randomValues(bytes: number): readonly string[] {
  const length = Math.min(differentValues, Math.ceil(valueBytesMax / bytes));
  return Array.from({ length }, () => randomBytes(bytes).toString('base64').slice(0, bytes));
}

/** The name of the n-th key of the key space. */
export const keyName = (n: number): string => `bench/${n}`;

/**
 * Puts, or other operations with a random key and value, as closed loops or as an open one.
 *
 * The open one counts the time of a put from when it was due, not from when it was begun: a pause then shows in all the
 * puts that would have been made meanwhile (no coordinated omission).
 */
export class PutLoad implements Load {
  readonly histogram: RecordableHistogram = createHistogram();
  errors: Record<string, number> = {};
  puts = 0;
  readonly #put: Put;
  readonly #options: LoadOptions;
  readonly #hooks: LoadHooks;
  readonly #values: readonly string[];
  #stopping = false;
  #open = 0;
  #running: Promise<unknown> | undefined;

  constructor(put: Put, options: LoadOptions, hooks: LoadHooks = {}) {
    this.#hooks = hooks;
    this.#put = put;
    this.#options = options;
    this.#values = randomValues(options.valueBytes);
    if (options.inTurns !== true) void this.#drive(() => !this.#stopping);
  }

  run(limit: TurnLimit): Promise<TurnResult> {
    return runTurn(
      limit,
      (admit, clientsMax) => this.#drive(admit, clientsMax),
      () => this.puts,
    );
  }

  reset(): void {
    this.histogram.reset();
    this.errors = {};
    this.puts = 0;
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#running;
    await this.#hooks.release?.();
  }

  #drive(admit: Admit, clientsMax = Infinity): Promise<unknown> {
    const { perSecond, clients } = this.#options;
    this.#running =
      perSecond === undefined
        ? Promise.all(Array.from({ length: Math.min(clients, clientsMax) }, () => this.#client(admit)))
        : this.#arrivals(perSecond, admit);
    return this.#running;
  }

  async #client(admit: Admit): Promise<void> {
    for (let n = 1; admit(); n++) {
      await this.#one(performance.now());
      if (this.#hooks.local === true && n % localOpsPerIteration === 0) await nextIteration();
    }
  }

  async #arrivals(perSecond: number, admit: Admit): Promise<void> {
    const begun = performance.now();
    for (let count = 0; admit(); count++) {
      const due = begun + (count * 1000) / perSecond;
      while (performance.now() < due) await sleep(tickMs);
      if (this.#open < this.#options.clients) void this.#one(due);
      else this.#failed('dropped: too many in flight');
    }
    while (this.#open > 0) await sleep(tickMs);
  }

  async #one(due: number): Promise<void> {
    const key = keyName(Math.floor(Math.random() * this.#options.keys));
    const value = this.#values[Math.floor(Math.random() * this.#values.length)]!;
    this.#open++;
    try {
      await this.#put(key, value);
      this.puts++;
      this.histogram.record(Math.max(1, Math.round((performance.now() - due) * 1000)));
    } catch (error) {
      this.#failed((error as { code?: unknown }).code ?? error);
      // As any caller does who was refused.
      await sleep(refusedMs);
    } finally {
      this.#open--;
    }
  }

  #failed(code: unknown): void {
    const name = String(code);
    this.errors[name] = (this.errors[name] ?? 0) + 1;
  }
}
