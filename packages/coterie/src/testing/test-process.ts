import { CoterieError } from '@coterie/errors';
import { guardedLogger, type CallControl, type EngineStream, type HeldLeases } from '@coterie/kv';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { defaultHistoryLimits, memoryPorts, type DataDirPorts } from '@coterie/mvcc/parts';
import { PeerEngine, PeerHandle, PortStorage } from '@coterie/peer/parts';
import { defaultNodeOptions, type Random, type Transport } from '@coterie/raft';
import type { TestTime } from './test-time.js';

/** A call moves time for at most this long beyond its timeout. */
const waitMsMax = 30_000;
/** Beside an endless loop, every few `get` calls take longer. In lockstep, one loop of updates would always win. */
const slowGet = { every: 3, ms: 30 };

interface PendingCall {
  readonly sinceMs: number;
  readonly sinceTask: number;
  readonly timeoutMs: number;
  /** When the call moves time. Background calls that cannot succeed must not, or time would never stand still. */
  readonly moves: 'always' | 'with-quorum' | 'never';
  readonly reject: (error: Error) => void;
}

/** The dependencies of a {@link TestProcess}. */
export interface ProcessParts {
  readonly name: string;
  readonly urls: Readonly<Record<string, string>>;
  readonly time: TestTime;
  readonly random: Random;
  readonly transport: Transport;
  /** The process whose disk this one starts from. */
  readonly previous: TestProcess | undefined;
}

/** One run of a peer, from its start to its crash or close. */
export class TestProcess {
  readonly engine: PeerEngine;
  readonly peer: PeerHandle;
  leases: HeldLeases | undefined;
  readonly #time: TestTime;
  readonly #transport: Transport;
  readonly #ports: DataDirPorts;
  readonly #calls = new Set<PendingCall>();
  #crashed = false;
  #gets = 0;

  constructor({ name, urls, time, random, transport, previous }: ProcessParts) {
    const clock = time.engineClock(() => this.#crashed);
    const defer = (fn: () => void): void => time.schedule(0, () => (this.#crashed ? undefined : fn()));
    [this.#time, this.#transport] = [time, transport];
    this.#ports = memoryPorts(defer, previous && previous.#ports);
    const shared = { name, limits: {}, closeTimeoutMs: 5_000 };
    this.engine = new PeerEngine({
      ...shared,
      clusterId: 'test',
      url: urls[name]!,
      peers: urls,
      transport,
      requestTimeoutMs: 10_000,
      options: defaultNodeOptions,
      history: defaultHistoryLimits,
      featureLevel: newestFeatureLevel,
      ports: { clock, turns: { defer }, random, wall: { wallMs: () => time.wallMs } },
      storage: new PortStorage(this.#ports),
      logger: guardedLogger(undefined),
    });
    this.peer = new PeerHandle({
      ...shared,
      engine: this.#tracked(),
      initial: this.engine.status,
      onHandlerError: () => undefined,
      keepAlive: () => undefined,
      kv: {
        clock: { ...clock, forCalls: time.recipeClock.forCalls },
        recipeClock: time.recipeClock,
        scheduler: { defer: (fn) => time.schedule(0, fn) },
        trackLeases: (leases) => (this.leases = leases),
      },
    });
  }

  get running(): boolean {
    return !this.#crashed && !['closed', 'removed', 'failed'].includes(this.engine.status.state);
  }

  /** Whether a pending call needs time to pass. */
  waits(hasQuorum: () => boolean, byTask: number): boolean {
    const { now, faultMs } = this.#time;
    for (const { moves, sinceMs, sinceTask, timeoutMs } of this.#calls) {
      if (sinceTask > byTask) break;
      const moving = moves === 'always' || (moves === 'with-quorum' && hasQuorum());
      if (moving && now < Math.max(sinceMs, faultMs) + timeoutMs + waitMsMax) return true;
    }
    return false;
  }

  /** Closes the peer if it is running, and ends the process. */
  async close(): Promise<void> {
    if (this.running) await this.peer.close();
    await this.#time.fault(() => this.crash());
  }

  /** Stops the engine without notifying the others. The handle closes, so that the test never waits for it. */
  crash(): void {
    this.#crashed = true;
    void this.#transport.close();
    for (const { reject } of this.#calls) reject(crashed('unknown'));
    this.#calls.clear();
    this.leases?.invalidate('the peer has crashed');
    void this.peer.close();
  }

  /** The engine as the handle sees it: its calls are recorded. */
  #tracked(): PeerEngine {
    const { engine } = this;
    const call = (name: string, request: { kind?: string } | null, control: CallControl): unknown => {
      const start = (): unknown =>
        Reflect.apply(Reflect.get(engine, name) as () => unknown, engine, [request, control]);
      if (name === 'watch' || name === 'tracedCommits') return start();
      if (name === 'close' && this.#crashed) return Promise.resolve(null);
      const endless = name === 'stopped' || name === 'statuses';
      const own = name === 'close' || (!this.#time.inBackground && control?.timeoutMs !== 0);
      const moves = endless ? 'never' : own ? 'always' : request?.kind === 'renewLeases' ? 'never' : 'with-quorum';
      // A write may set a deadline within the current skip.
      if (name === 'write') this.#time.wake();
      if (name === 'get' && this.#time.slowed && ++this.#gets % slowGet.every === 0) {
        const late = (): Promise<void> => new Promise((resolve) => this.#time.schedule(slowGet.ms, resolve));
        return this.#record(() => Promise.resolve(start()).finally(late), moves, control);
      }
      if (!['iterate', 'leases', 'backup', 'statuses'].includes(name)) return this.#record(start, moves, control);
      const stream = start() as EngineStream<unknown>;
      return { next: () => this.#record(() => stream.next(), moves), close: () => stream.close() };
    };
    // Channels have no calls here. Their handle moves time with the timer of its timeouts.
    const get = (_: PeerEngine, name: string | symbol): unknown =>
      typeof name === 'string' ? call.bind(undefined, name) : Reflect.get(engine, name);
    return new Proxy(engine, { get });
  }

  #record(start: () => unknown, moves: PendingCall['moves'], { timeoutMs = 0 }: CallControl = {}): Promise<unknown> {
    if (this.#crashed) return Promise.reject(crashed('not-applied'));
    return new Promise((resolve, reject) => {
      const started = Promise.resolve(start());
      const call = { moves, timeoutMs, sinceMs: this.#time.now, sinceTask: this.#time.tasks, reject };
      this.#calls.add(call);
      void started.then(resolve, reject).then(() => this.#calls.delete(call));
      void this.#time.run();
    });
  }
}

function crashed(outcome: 'unknown' | 'not-applied'): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: 'the peer has crashed', outcome });
}
