import { SimCounts } from './sim-counts.js';
import type { SimAnswer } from './sim-worker.js';

/** A batch that simulates this long must have shown every event. Some faults need a store that has grown. */
const defaultBatchHours = 10;
const hourMs = 3_600_000;
/** The fields of a report that are summed up, by their printed names. */
const totals = {
  operations: 'operations',
  'writes acknowledged': 'acked',
  'writes of unknown fate': 'unknown',
  'linearizable reads': 'reads',
  'leader changes': 'leaderChanges',
} as const;

/** Sums up the seeds of a batch. It keeps no reports, because a batch may be long. */
export class SimSummary {
  readonly #happened = new SimCounts();
  #seeds = 0;
  #simulatedMs = 0;
  /** The simulated time of seeds that ran a second time. */
  #repeatedMs = 0;
  #cpuMs = 0;
  readonly #batchHours: number;
  readonly failed: number[] = [];

  constructor(batchHours = defaultBatchHours) {
    this.#batchHours = batchHours;
  }

  add({ report, cpuMs, again }: SimAnswer, ok: boolean): void {
    this.#seeds++;
    this.#simulatedMs += report.simulatedMs;
    this.#cpuMs += cpuMs;
    if (again !== undefined) this.#repeatedMs += report.simulatedMs;
    if (!ok) this.failed.push(report.seed);
    for (const [what, field] of Object.entries(totals))
      if (report[field] !== undefined) this.#happened.add(what, report[field]);
    for (const [what, times] of Object.entries(report.counts)) this.#happened.add(what, times);
  }

  /** Records a seed that ended without a report. */
  broke(seed: number): void {
    this.#seeds++;
    this.failed.push(seed);
  }

  /** @param seconds of real time, in `jobs` processes */
  lines(seconds: number, jobs: number): string[] {
    const hours = this.#simulatedMs / hourMs;
    const runMs = this.#simulatedMs + this.#repeatedMs;
    const wall = (runMs / 1000 / seconds / jobs).toFixed(0);
    // The speed on dedicated cores.
    const cpu = (runMs / Math.max(1, this.#cpuMs)).toFixed(0);
    return [
      ...Object.entries(this.#happened.all).map(([what, times]) => `${what}: ${times}`),
      `${this.#seeds} seeds, ${hours.toFixed(2)} simulated hours in ${seconds.toFixed(1)} s on ${jobs} cores ` +
        `(${wall} simulated hours per wall hour and core, ${cpu} per hour of processor time); ${this.failed.length} failed` +
        (this.failed.length === 0 ? '' : `: ${this.failed.join(', ')}`),
    ];
  }

  /** The events that never happened, if the batch was long enough to expect them. */
  get vacuous(): readonly string[] {
    if (this.#simulatedMs < this.#batchHours * hourMs) return [];
    return Object.entries(this.#happened.all)
      .filter(([, times]) => times === 0)
      .map(([what]) => what);
  }
}
