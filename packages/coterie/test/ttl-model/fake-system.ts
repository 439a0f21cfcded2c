import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

/** The interval at which the clocks advance by themselves, and the most that they advance at once. */
const tickMs = 2;
const tickMsMax = 20;

const realNow = performance.now.bind(performance);

/** How far the wall clock is ahead of the true time, in ms. With `1970`, it shows the uptime. */
export type ClockError = number | '1970';

/**
 * The clocks and the boot id of a machine, as a process sees them. Timers stay real.
 *
 * The clocks advance only between event-loop iterations, so a busy machine cannot separate two readings.
 */
export class FakeSystem {
  /** The true time, which the process cannot read. */
  nowMs = 0;
  /** The wall clock minus the true time. */
  errorMs = 0;
  hasBootId = true;
  #boots = 0;
  #bootedMs = 0;
  #monotonicMs = 0;

  /** Starts over on a machine whose clock is correct. */
  reset(hasBootId: boolean): void {
    this.hasBootId = hasBootId;
    this.nowMs = Date.UTC(2030, 0, 1);
    this.reboot(0);
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.#monotonicMs += ms;
  }

  /** As on Linux, the monotonic clock stops while the machine sleeps, and the uptime does not. */
  suspend(ms: number): void {
    this.nowMs += ms;
  }

  reboot(error: ClockError): void {
    this.#boots++;
    this.#bootedMs = this.nowMs;
    this.#monotonicMs = 0;
    this.setClock(error);
  }

  setClock(error: ClockError): void {
    this.errorMs = error === '1970' ? -this.#bootedMs : error;
  }

  /** Replaces the system's functions until the result is disposed. Coterie captures them, so load it afterwards. */
  install(): Disposable {
    const { readFileSync } = fs;
    const readFile = (...args: Parameters<typeof readFileSync>): string | Buffer => {
      if (!String(args[0]).endsWith('/boot_id')) return readFileSync(...args);
      if (this.hasBootId) return `boot-${this.#boots}\n`;
      throw Object.assign(new Error('no such file'), { code: 'ENOENT' });
    };
    const restorers = [
      replace(Date, 'now', () => this.nowMs + this.errorMs),
      replace(performance, 'now', () => this.#monotonicMs),
      replace(os, 'uptime', () => this.#uptimeSeconds()),
      replace(fs, 'readFileSync', readFile as typeof readFileSync),
    ];
    syncBuiltinESMExports();
    let tickedMs = realNow();
    const timer = setInterval(() => {
      const realMs = realNow();
      this.pass(Math.min(tickMsMax, Math.round(realMs - tickedMs)));
      tickedMs = realMs;
    }, tickMs);
    return {
      [Symbol.dispose]: () => {
        clearInterval(timer);
        for (const restore of restorers) restore();
        syncBuiltinESMExports();
      },
    };
  }

  /** The systems without a boot id include macOS, which counts whole seconds. */
  #uptimeSeconds(): number {
    const seconds = (this.nowMs - this.#bootedMs) / 1_000;
    return this.hasBootId ? seconds : Math.floor(seconds);
  }
}

/** Unlike a spy, it does not record the millions of calls. @returns a function that undoes it */
function replace<T, K extends keyof T>(owner: T, name: K, fake: T[K]): () => void {
  const original = owner[name];
  owner[name] = fake;
  return () => void (owner[name] = original);
}
