import { Histogram } from '@coterie/kv';
import { clearInterval, monotonicNow, setInterval } from '@coterie/system';
import type { Readings } from './catalog.js';
import { latencyBounds } from './raft-meter.js';

/** `monitorEventLoopDelay` has no fixed buckets, and by default wakes an idle process ten times as often. */
export const probeMs = 100;

/** Measures how late a periodic timer fires. The timer does not keep the process alive. */
export class EventLoopMeter {
  readonly #seconds = new Histogram(latencyBounds);
  #timer: NodeJS.Timeout | undefined;
  #probedMs = Infinity;

  /** How overdue the next probe is. After a stall, a call's deadline may fire before the probe does. */
  get lateMs(): number {
    return Math.max(0, monotonicNow() - this.#probedMs - probeMs);
  }

  /** @param onProbe called after each measurement */
  start(onProbe: (lateMs: number) => void): void {
    this.#probedMs = monotonicNow();
    this.#timer = setInterval(() => {
      const { lateMs } = this;
      this.#seconds.record(lateMs / 1000);
      this.#probedMs = monotonicNow();
      onProbe(lateMs);
    }, probeMs).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#probedMs = Infinity;
  }

  read(): Readings {
    return { coterie_event_loop_delay_seconds: [{ labels: {}, ...this.#seconds.value() }] };
  }
}
