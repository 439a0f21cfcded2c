// The systems of the channels suite: which processes each has, and which of them publish and subscribe.
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { askAll } from '../groups/deployment.js';
import { Worker } from '../load/worker.js';
import { answers, spawnRedis } from '../systems/redis.js';
import { stopServers } from '../systems/server-process.js';
import { memberNames } from '../systems/system.js';
import type { Opening, Order } from './channel-process.js';

const program = new URL('./channel-process.js', import.meta.url);
const host = '127.0.0.1';

/** The processes of one system. */
export class Setup {
  readonly workers: Worker[] = [];
  readonly #servers: ChildProcess[] = [];
  readonly #folder: string;
  readonly #signal: AbortSignal;

  constructor(folder: string, signal: AbortSignal) {
    this.#folder = folder;
    this.#signal = signal;
  }

  get processes(): ChildProcess[] {
    return [...this.#servers, ...this.workers.map((worker) => worker.process)];
  }

  async start(openings: readonly Opening[]): Promise<Worker[]> {
    const started = openings.map((each, i) => new Worker(`process ${this.workers.length + i + 1}`, program, each));
    this.workers.push(...started);
    await Promise.all(started.map((worker) => worker.opened));
    return started;
  }

  async redis(pipelined: boolean): Promise<Worker[]> {
    const [port = 0] = await freePorts(1);
    this.#servers.push(spawnRedis(this.#folder, port, ['--save', '']));
    await answers(port, this.#signal);
    return this.start(thrice({ open: 'redis', port, pipelined }));
  }

  /** Three members, with the leader last, so that every run gives it the same role. */
  async members(open: 'peer' | 'shared peer', variant?: 'tls' | 'thread'): Promise<Worker[]> {
    return (await this.#cluster(open, variant)).members;
  }

  async clients(): Promise<Worker[]> {
    const { urls, cluster } = await this.#cluster('peer');
    return this.start(thrice({ open: 'client', options: { urls, cluster } }));
  }

  /** The first process to open the directory becomes the host, and only routes. */
  async workersOfHost(): Promise<Worker[]> {
    const options = { name: 'a', dataDir: path.join(this.#folder, 'a'), cluster: { id: 'bench', solo: true } } as const;
    await this.start([{ open: 'shared peer', options }]);
    return this.start(thrice({ open: 'shared peer', options }));
  }

  async #cluster(open: 'peer' | 'shared peer', variant?: 'tls' | 'thread') {
    const names = memberNames(3);
    const ports = await freePorts(names.length);
    const urls = ports.map((port) => `${variant === 'tls' ? 'wss' : 'ws'}://${host}:${port}`);
    const cluster = { id: 'bench', secret: randomBytes(32).toString('base64url') };
    const peers = Object.fromEntries(names.map((name, i) => [name, urls[i]!]));
    const optionsOf = (name: string, i: number) => ({
      name,
      dataDir: path.join(this.#folder, name),
      listen: { host, port: ports[i]!, tls: variant === 'tls' ? ('secret' as const) : undefined },
      cluster: { ...cluster, peers },
      ...(variant === 'thread' ? { thread: true } : {}),
    });
    const started = await this.start(names.map((name, i) => ({ open, options: optionsOf(name, i) })));
    const leads = await askAll<boolean>(started, { type: 'leads' } satisfies Order);
    const members = [...started.filter((_, i) => !leads[i]), ...started.filter((_, i) => leads[i])];
    return { members, urls, cluster };
  }

  /** The data is thrown away, so nothing needs an orderly close. */
  close(): Promise<void> {
    return stopServers(this.processes);
  }
}

const thrice = (opening: Opening): Opening[] => [opening, opening, opening];

/** Starts a system. @returns the process that runs its turns */
export type StartSystem = (setup: Setup) => Promise<Worker>;

function messages(start: (setup: Setup) => Promise<Worker[]>): StartSystem {
  return async (setup) => {
    const [publisher, ...subscribers] = await start(setup);
    for (const [subscriber, each] of subscribers.entries())
      await each.ask({ type: 'subscribe', subscriber } satisfies Order);
    await publisher!.ask({ type: 'publish' } satisfies Order);
    return publisher!;
  };
}

function broadcasts(start: (setup: Setup) => Promise<Worker[]>, onLog = false): StartSystem {
  return async (setup) => {
    const ports = await askAll<number>(await start(setup), { type: 'serve', onLog } satisfies Order);
    const [clients] = await setup.start([{ open: 'nothing' }]);
    await clients!.ask({ type: 'broadcast', ports } satisfies Order);
    return clients!;
  };
}

function calls(start: (setup: Setup) => Promise<Worker[]>): StartSystem {
  return async (setup) => {
    const [caller, ...servers] = await start(setup);
    await askAll(servers, { type: 'answer calls' } satisfies Order);
    await caller!.ask({ type: 'call' } satisfies Order);
    return caller!;
  };
}

/** The systems of `messageCases`. */
export const messageSystems: Readonly<Record<string, StartSystem>> = {
  redis: messages((setup) => setup.redis(false)),
  'redis-pipelined': messages((setup) => setup.redis(true)),
  coterie: messages((setup) => setup.members('peer')),
  'coterie-tls': messages((setup) => setup.members('peer', 'tls')),
  'coterie-host': messages((setup) => setup.members('shared peer')),
  'coterie-worker': messages((setup) => setup.workersOfHost()),
  'coterie-remote': messages((setup) => setup.clients()),
  'coterie-thread': messages((setup) => setup.members('peer', 'thread')),
};

/** The systems of `broadcastCases`. */
export const broadcastSystems: Readonly<Record<string, StartSystem>> = {
  redis: broadcasts((setup) => setup.redis(false)),
  'redis-pipelined': broadcasts((setup) => setup.redis(true)),
  'log-adapter': broadcasts((setup) => setup.members('peer'), true),
  'channel-adapter': broadcasts((setup) => setup.members('peer')),
};

/** The systems of `callCases`. */
export const callSystems: Readonly<Record<string, StartSystem>> = {
  redis: calls((setup) => setup.redis(false)),
  'redis-pipelined': calls((setup) => setup.redis(true)),
  coterie: calls((setup) => setup.members('peer')),
};
