import type { Worker } from 'node:worker_threads';
import { CoterieError } from '@coterie/errors';
import { connectEngine, serveEngine, type Logger, type Surface } from '@coterie/kv';
import { clearInterval, clearTimeout, monotonicNow, setImmediate, setInterval, setTimeout } from '@coterie/system';
import type { PeerStatus } from '../api/engine.js';
import { messageOf } from '../discovery/source-poller.js';
import { closedError } from '../replica/peer-errors.js';
import { BatchLink, type Channel } from './batch-link.js';
import { HangWatchdog, watchdogTickMs } from './hang-watchdog.js';
import { channels, hostSurface, logSurface, probeSurface, threadPortLimits } from './protocol.js';
import type { WorkerHost, WorkerLog, WorkerProbe } from './protocol.js';
import { workerFileError } from './system-worker.js';

/** A worker that stays silent for this long after its start is running another program. */
const loadTimeoutMs = 60_000;

/** What an {@link EngineThread} reports to, and what it serves to the worker. */
export interface ThreadOwner {
  readonly host: WorkerHost;
  /** Must not throw. */
  readonly logger: Logger;
  readonly requestTimeoutMs: number;
  onStatus(status: PeerStatus): void;
  /** The worker has exited without `stop`. Called before pending calls are rejected. */
  onDeath(error: CoterieError): void;
}

/** The application's end of a worker: its ports, its exit, and whether it keeps the process alive. */
export class EngineThread {
  /** Resolves when the worker and its log thread are gone. */
  readonly exited: Promise<void>;
  /** Resolves when the worker listens, or is gone. A wrapper's own listener would consume anything sent earlier. */
  readonly started: Promise<void>;
  readonly #worker: Worker;
  readonly #link: BatchLink;
  readonly #watchdog: HangWatchdog;
  #refusal: CoterieError | undefined;
  #keepsAlive = true;
  #holds = 0;
  #referenced = true;
  #loaded = false;
  #fault: unknown;

  constructor(worker: Worker, owner: ThreadOwner) {
    this.#worker = worker;
    this.#link = new BatchLink(worker, {
      onLatest: (status) => owner.onStatus(status as PeerStatus),
      onProgress: () => this.#updateReference(),
    });
    const log: WorkerLog = { log: ({ level, fields, message }) => owner.logger[level](fields, message) };
    serveEngine(log, this.#link.channel(channels.log), { surface: logSurface });
    serveEngine(owner.host, this.#link.channel(channels.host), { surface: hostSurface, causes: true });
    const probe = connectEngine<WorkerProbe>(this.#link.channel(channels.probe), { surface: probeSurface }).engine;
    const { requestTimeoutMs } = owner;
    this.#watchdog = new HangWatchdog({ requestTimeoutMs, now: monotonicNow, ping: () => probe.ping(null, {}) });
    const ticks = setInterval(() => this.#watchdog.tick(), watchdogTickMs).unref();
    // After a blocked event loop, timers fire before the messages that have arrived meanwhile.
    const silence = setTimeout(() => setImmediate(() => this.#loaded || this.#kill('it is silent')), loadTimeoutMs);
    silence.unref();
    const loaded = new Promise<void>((resolve) => {
      worker.on('message', (message) => {
        this.#watchdog.heard();
        if (this.#loaded || !BatchLink.isBatch(message)) return;
        this.#loaded = true;
        clearTimeout(silence);
        resolve();
      });
    });
    worker.on('error', (error) => (this.#fault ??= error));
    // The lost batch may have had any call's answer.
    worker.on('messageerror', (error) => this.#kill(error));
    this.exited = new Promise((resolve) => {
      worker.once('exit', (code) => {
        clearTimeout(silence);
        clearInterval(ticks);
        if (this.#refusal === undefined) owner.onDeath((this.#refusal = this.#deathError(code)));
        this.#link.close();
        resolve();
      });
    });
    this.started = Promise.race([loaded, this.exited]);
  }

  /** Why calls are refused, once the worker has died or was stopped. */
  get refusal(): CoterieError | undefined {
    return this.#refusal;
  }

  connect<E extends object>(id: number, surface: Surface<E>): { readonly engine: E; readonly port: Channel } {
    const port = this.#link.channel(id, id === channels.renewals || id === channels.gatewayLeases);
    const options = { surface, limits: threadPortLimits, whyClosed: () => this.#refusal, now: monotonicNow };
    const connection = connectEngine<E>(port, options);
    // Opening has no timeout, and closing has its own.
    if (id !== channels.control) this.#watchdog.watch(connection);
    return { engine: connection.engine, port };
  }

  /**
   * With `false`, the worker still keeps the process alive until it has handled what was sent. Calls that an engine in
   * this thread would answer at once, such as opening a watch, therefore complete.
   */
  keepAlive(on: boolean): void {
    this.#keepsAlive = on;
    this.#link.confirm(!on);
    this.#updateReference();
  }

  /** Keeps the process alive until the call settles. */
  async during<T>(call: Promise<T>): Promise<T> {
    this.#holds++;
    this.#updateReference();
    try {
      return await call;
    } finally {
      this.#holds--;
      this.#updateReference();
    }
  }

  /** Rejects pending and later calls, and terminates the worker. A stuck disk can delay its exit. Idempotent. */
  stop(reason: CoterieError = closedError()): void {
    this.#refusal ??= reason;
    this.#link.close();
    void this.#worker.terminate();
    // `terminate` references the worker.
    this.#referenced = true;
    this.keepAlive(false);
  }

  #kill(fault: unknown): void {
    this.#fault ??= fault;
    void this.#worker.terminate();
  }

  #deathError(code: number): CoterieError {
    const cause = typeof this.#fault === 'object' ? this.#fault : undefined;
    const why = this.#fault === undefined ? `exit code ${code}` : messageOf(this.#fault);
    if (!this.#loaded) return workerFileError(`the worker did not start (${why})`, cause);
    return new CoterieError('ERR_STORAGE', { message: `the engine's thread has died: ${why}`, cause });
  }

  #updateReference(): void {
    const referenced = this.#keepsAlive || this.#holds > 0 || !this.#link.settled;
    if (referenced === this.#referenced) return;
    this.#referenced = referenced;
    if (referenced) this.#worker.ref();
    else this.#worker.unref();
  }
}
