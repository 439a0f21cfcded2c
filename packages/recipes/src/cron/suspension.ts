import type { AnyKv, Logger } from '@coterie/kv';
import { meterOf } from '../kernel/meters.js';
import { warn } from '../kernel/report.js';
import type { Times } from './times.js';

/** Up to this difference between clocks, the process that is ahead merely starts the runs. */
const skewMsMax = 60_000;

interface SuspensionParts {
  readonly kv: AnyKv;
  readonly name: string;
  readonly logger: Logger | undefined;
}

/**
 * Reports a job that skips runs because its record is in the future. It never lowers the record: a process whose clock
 * is behind sees the same, and would repeat runs.
 */
export class Suspension {
  readonly #parts: SuspensionParts;
  readonly #suspended: Set<{ readonly name: string }>;

  constructor(parts: SuspensionParts) {
    this.#parts = parts;
    this.#suspended = meterOf(parts.kv).suspendedCronJobs;
  }

  /** @param lastMs the time up to which runs count as done */
  check(times: Times, lastMs: number, nowMs: number): void {
    const { name, logger } = this.#parts;
    if (lastMs <= nowMs || lastMs < (times.next(nowMs) ?? Infinity)) {
      this.end();
      return;
    }
    if (lastMs - nowMs <= skewMsMax || this.#suspended.has(this.#parts)) return;
    this.#suspended.add(this.#parts);
    const message =
      `job '${name}' is recorded as done until ${new Date(lastMs).toJSON()}, which is in the future: ` +
      "either a process's clock was ahead, or this one's is behind";
    const remedy = `Correct the clock. If it was ahead, call cron.remove('${name}'), and schedule the job again`;
    warn(logger, { warning: 'CLOCK', job: name, remedy }, message);
  }

  end(): void {
    this.#suspended.delete(this.#parts);
  }
}
