import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import { runTurn, type Admit, type TurnLimit, type TurnResult } from '../method/turn-limit.js';
import type { Load } from './put-load.js';
import type { LoadOptions } from './worker-messages.js';

/** Closed loops of clients that do nothing besides: the same put each time, and the time that it took. */
export class BareLoad implements Load {
  readonly histogram: RecordableHistogram = createHistogram();
  readonly errors = {};
  puts = 0;
  readonly #put: () => Promise<void>;
  readonly #clients: number;
  #running: Promise<unknown> | undefined;
  #stopping = false;

  constructor(put: () => Promise<void>, { clients, inTurns }: LoadOptions) {
    this.#put = put;
    this.#clients = clients;
    if (inTurns !== true) void this.#drive(() => !this.#stopping);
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
    this.puts = 0;
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#running;
  }

  #drive(admit: Admit, clientsMax = Infinity): Promise<unknown> {
    const length = Math.min(this.#clients, clientsMax);
    this.#running = Promise.all(Array.from({ length }, () => this.#client(admit)));
    return this.#running;
  }

  async #client(admit: Admit): Promise<void> {
    while (admit()) {
      const begun = performance.now();
      await this.#put();
      this.puts++;
      this.histogram.record(Math.max(1, Math.round((performance.now() - begun) * 1000)));
    }
  }
}
