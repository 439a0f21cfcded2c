import type { Worker } from 'node:worker_threads';
import { CoterieError, fromPlainError, toPlainErrorWithCause } from '@coterie/errors';
import { resolveKvLimits, systemClock, type CallControl, type EngineStream, type KvLimits } from '@coterie/kv';
import { isUrgent } from '@coterie/kv/commands';
import { channelSourceSymbol, portSource } from '@coterie/kv/parts';
import type { DataDirPorts } from '@coterie/mvcc/parts';
import { refuseLater } from '@coterie/session';
import { clearTimeout, setTimeout, systemTurns, timeoutSignal } from '@coterie/system';
import { engineSurface, type Engine, type PeerStatus, type StopReason } from '../api/engine.js';
import { gatewaySurface, type GatewayEngine } from '../api/gateway-engine.js';
import type { PeerMetrics } from '../api/metrics.js';
import { defaultRequestTimeoutMs, type PreparedPeer } from '../assembly/start-engine.js';
import { LatestValue } from '../lifecycle/latest-value.js';
import { describe } from '../metrics/catalog.js';
import { stateGauges } from '../metrics/gauges.js';
import { portableOptions } from '../options/thread-options.js';
import { EngineThread } from './engine-thread.js';
import { channels, controlSurface, writerSurface, type WorkerControl, type Writer } from './protocol.js';
import { startWorker } from './system-worker.js';
import { ApplicationHost } from './worker-host.js';

/**
 * A peer's engine in a worker thread, as the application's thread sees it. The status, the reason for stopping and the
 * last metrics are kept here, so that they outlive the worker.
 */
export class ThreadedPeer {
  readonly engine: Engine;
  readonly gateway: GatewayEngine;
  readonly #prepared: PreparedPeer;
  readonly #host: ApplicationHost;
  readonly #thread: EngineThread;
  readonly #control: WorkerControl;
  readonly #remote: Engine;
  readonly #stopped: Promise<StopReason>;
  #settleStopped!: (reason: StopReason) => void;
  /** Undefined until the worker has reported one. */
  #status: LatestValue<PeerStatus> | undefined;
  #lastMetrics: PeerMetrics;
  /** How the engine has stopped, if it has. */
  #ending: StopReason | undefined;
  #closing: Promise<null> | undefined;
  #referenced = true;
  /** The requests for `#holdUntilIdle` since its loop began. 0 while it is not running. */
  #idleRequests = 0;

  /**
   * @param held the lock of a shared peer
   * @throws the errors of `openPeer`, after the worker has exited
   */
  static async open(prepared: PreparedPeer, held?: DataDirPorts['lock']): Promise<ThreadedPeer> {
    const { options, limits, autopilot, standIn } = prepared;
    const source = options.cluster.discovery && prepared.discovery?.parts.source;
    const host = new ApplicationHost(options.dataDir, source, held);
    const setup = {
      options: { ...portableOptions(options), dataDir: host.dataDir },
      limits,
      autopilot,
      standIn,
      logs: Boolean(options.logger),
      warns: prepared.warns === true,
      shared: held !== undefined,
      source: source && { option: source.option, name: source.name, adviceIfUnlisted: source.adviceIfUnlisted },
    };
    await host.checkUnlocked();
    const workerFile = typeof options.thread === 'object' ? options.thread.workerFile : undefined;
    const peer = new ThreadedPeer(prepared, host, startWorker(workerFile));
    try {
      await peer.#thread.started;
      const first = await peer.#control.open(setup, {});
      if (peer.#status === undefined) peer.#setStatus(first);
    } catch (error) {
      await peer.#shutDown(Promise.resolve());
      throw error;
    }
    peer.#remote.stopped(null, {}).then(
      (reason) => peer.#onStopped(reason),
      () => undefined,
    );
    return peer;
  }

  private constructor(prepared: PreparedPeer, host: ApplicationHost, worker: Worker) {
    const { options, logger, limits } = prepared;
    const thread = new EngineThread(worker, {
      host,
      logger,
      requestTimeoutMs: options.requestTimeoutMs ?? defaultRequestTimeoutMs,
      onStatus: (status) => this.#setStatus(status),
      onDeath: (error) => this.#onDeath(error),
    });
    this.#prepared = prepared;
    this.#host = host;
    this.#thread = thread;
    this.#stopped = new Promise((resolve) => (this.#settleStopped = resolve));
    this.#lastMetrics = { clusterId: options.cluster.id, peer: options.name, metrics: {} };
    this.#control = thread.connect<WorkerControl>(channels.control, controlSurface).engine;
    this.#remote = thread.connect<Engine>(channels.engine, engineSurface).engine;
    const gateway = thread.connect<GatewayEngine>(channels.gateway, gatewaySurface).engine;
    const urgent = thread.connect<GatewayEngine>(channels.gatewayLeases, gatewaySurface).engine;
    this.gateway = {
      ...gateway,
      write: (request, control) => (isUrgent(request) ? urgent : gateway).write(request, control),
      lease: (request, control) => urgent.lease(request, control),
    };
    const turnPorts = { clock: systemClock, turns: systemTurns };
    this.engine = {
      ...this.#remote,
      ...{ [channelSourceSymbol]: portSource(this.#remote, turnPorts, options.requestTimeoutMs) },
      write: boundedWriter(thread, resolveKvLimits(limits.kv)),
      watch: (request) => this.#held(this.#remote.watch(request)),
      ready: (_, control) => this.#ready(control),
      metrics: (_, control) => thread.during(this.#metrics(control)),
      statuses: () => this.#status!.stream(),
      stopped: () => this.#stopped,
      close: () => (this.#closing ??= this.#close()),
    };
  }

  get status(): PeerStatus {
    return this.#status!.value;
  }

  keepAlive(on: boolean): void {
    // A stopped engine has no timers or sockets that would keep the process alive.
    this.#referenced = on && this.#ending === undefined;
    this.#thread.keepAlive(this.#referenced);
    // A watch may be reading already.
    if (!this.#referenced) void this.#holdUntilIdle();
  }

  /** A watch that waits for changes lets the process exit. One that reads its history from the disk must not. */
  #held<T>(watch: EngineStream<T>): EngineStream<T> {
    return {
      next: () => {
        const items = watch.next();
        if (!this.#referenced) void this.#holdUntilIdle();
        return items;
      },
      close: () => watch.close(),
    };
  }

  /** Keeps the process alive until the worker has done what it can for the calls made so far. */
  async #holdUntilIdle(): Promise<void> {
    if (this.#idleRequests++ > 0) return;
    // An answer that is already on its way does not cover later calls.
    for (let covered = 0; covered < this.#idleRequests;) {
      covered = this.#idleRequests;
      await this.#thread.during(this.#control.idle(null, {})).catch(() => undefined);
    }
    this.#idleRequests = 0;
  }

  #setStatus(reported: PeerStatus): void {
    const status = { ...reported, thread: true };
    if (this.#status === undefined) this.#status = new LatestValue<PeerStatus>(status);
    // The peer counts as closed only once its directory is free.
    else if (status.state !== 'closed') this.#status.set(status);
  }

  async #ready(control: CallControl): Promise<PeerStatus> {
    const ready = this.#remote.ready(null, control);
    // A solo peer waits only for its disk, and disk writes keep the process alive.
    await (this.#prepared.options.cluster.solo === true ? this.#thread.during(ready) : ready);
    return this.status;
  }

  async #metrics(control: CallControl): Promise<PeerMetrics> {
    try {
      return (this.#lastMetrics = await this.#remote.metrics(null, control));
    } catch (error) {
      if (this.#thread.refusal === undefined) throw error;
      const counted = Object.entries(this.#lastMetrics.metrics).filter(([, { type }]) => type !== 'gauge');
      return { ...this.#lastMetrics, metrics: describe(stateGauges(this.status), Object.fromEntries(counted)) };
    }
  }

  #onStopped(ending: StopReason): void {
    this.#ending ??= ending;
    this.keepAlive(false);
    // `close` reports the other reasons, once the worker has exited.
    if (ending.reason === 'failed' || ending.reason === 'removed') this.#settleStopped(ending);
  }

  #onDeath(error: CoterieError): void {
    if (this.#status === undefined || this.#ending !== undefined) return;
    this.#prepared.logger.error(
      { warning: 'STOPPED', error: error.message, code: error.code },
      'the peer has stopped serving',
    );
    this.#status.set({ ...this.status, state: 'failed' });
    this.#onStopped({ reason: 'failed', error: toPlainErrorWithCause(error) });
  }

  async #close(): Promise<null> {
    const closed = this.#control.close(null, {}).then((metrics) => (this.#lastMetrics = metrics));
    await this.#shutDown(closed);
    this.#status!.set({ ...this.status, state: 'closed' });
    this.#status!.close();
    this.#settleStopped(this.#ending ?? { reason: 'closed' });
    return null;
  }

  /** Ends the worker after `last` has settled, and frees the directory. Resolves within `closeTimeoutMs`. */
  async #shutDown(last: Promise<unknown>): Promise<void> {
    const timeoutMs = this.#prepared.options.closeTimeoutMs ?? 5000;
    const stop = (): void => this.#thread.stop(this.#ending?.error && fromPlainError(this.#ending.error));
    this.#host.leaving();
    // A worker that is stuck in a system call keeps the directory locked beyond the deadline.
    const released = last
      .then(stop, stop)
      .then(() => this.#thread.exited)
      .then(() => this.#host.release());
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([released, new Promise((resolve) => (timer = setTimeout(resolve, timeoutMs)))]);
    clearTimeout(timer);
    stop();
    // A worker that died has not closed its discovery client. A registration that remains expires.
    this.#host.unregister(null, { signal: timeoutSignal(timeoutMs / 8) }).catch(() => undefined);
  }
}

/**
 * The engine enforces `waitingWrites` and `waitingBytes` on the writes that it has received. This applies them to those
 * that wait in the application's thread, in addition to what the engine would accept without waiting.
 */
function boundedWriter(thread: EngineThread, limits: KvLimits): Writer['write'] {
  const renewals = thread.connect<Writer>(channels.renewals, writerSurface).engine;
  const { engine, port } = thread.connect<Writer>(channels.writes, writerSurface);
  const countMax = limits.waitingWrites + limits.openOperations;
  const bytesMax = limits.waitingBytes + limits.openBytes;
  return (request, control) => {
    if (isUrgent(request)) return renewals.write(request, control);
    const { unsent, unsentBytes } = port;
    if ((unsent < countMax && unsentBytes < bytesMax) || thread.refusal !== undefined)
      return engine.write(request, control);
    const limit = unsent < countMax ? 'waitingBytes' : 'waitingWrites';
    const message = `${unsent} writes with ${unsentBytes} bytes are already waiting for capacity (limit ${limit})`;
    return refuseLater(systemTurns, new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' }));
  };
}
