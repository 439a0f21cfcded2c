import { connectEngine, type Logger } from '@coterie/kv';
import type { Channel } from './batch-link.js';
import { logSurface, type WorkerLog } from './protocol.js';

/** The log records that may wait for a blocked application. Later ones are dropped and counted. */
export const unsentLogsMax = 1000;

/** A logger in the worker that sends its records to the application's logger. */
export class ForwardedLogger implements Logger {
  readonly #channel: Channel;
  readonly #target: WorkerLog;
  #dropped = 0;

  constructor(channel: Channel) {
    this.#channel = channel;
    this.#target = connectEngine<WorkerLog>(channel, { surface: logSurface }).engine;
  }

  readonly debug = this.#sender('debug');
  readonly info = this.#sender('info');
  readonly warn = this.#sender('warn');
  readonly error = this.#sender('error');

  /** Reports the dropped records once the application receives again. */
  reportDropped(): void {
    if (this.#dropped === 0 || this.#channel.unsent >= unsentLogsMax) return;
    const message = "log records were dropped while the application's thread was blocked";
    this.#target.log({ level: 'warn', fields: { dropped: this.#dropped }, message });
    this.#dropped = 0;
  }

  #sender(level: keyof Logger): Logger['info'] {
    return (fields, message) => {
      if (this.#channel.unsent >= unsentLogsMax) this.#dropped++;
      else this.#target.log({ level, fields, message });
    };
  }
}
