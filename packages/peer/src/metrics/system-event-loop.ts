import { Histogram } from '@coterie/kv';
import { clearInterval, monotonicNow, setInterval } from '@coterie/system';
import type { Readings } from './catalog.js';
import { latencyBounds } from './raft-meter.js';

/** `monitorEventLoopDelay` has no fixed buckets, and by default wakes an idle process ten times as often. */
const probeMs = 100;

/** Measures how late a periodic timer fires. The timer does not keep the process alive. */
export class EventLoopMeter {
  readonly #seconds = new Histogram(latencyBounds);
  #timer: NodeJS.Timeout | undefined;

  /** @param onProbe called after each measurement */
  start(onProbe: () => void): void {
    let lastMs = monotonicNow();
    this.#timer = setInterval(() => {
      const nowMs = monotonicNow();
      this.#seconds.record(Math.max(0, nowMs - lastMs - probeMs) / 1000);
      lastMs = nowMs;
      onProbe();
    }, probeMs).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  read(): Readings {
    return { coterie_event_loop_delay_seconds: [{ labels: {}, ...this.#seconds.value() }] };
  }
}
