import type { ChildProcess } from 'node:child_process';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { startWorkers, Worker } from '../load/worker.js';
import { answers, spawnRedis } from '../systems/redis.js';
import { stopServers } from '../systems/server-process.js';
import { memberNames } from '../systems/system.js';
import type { ProcessOptions } from './deployed-process.js';

/** What to start. */
export interface Plan {
  /** A module that ends in `obeyOrders`. */
  readonly program: URL;
  /** The module to import as `coterie`. Without it, the processes are clients of one Redis server. */
  readonly build: string | undefined;
  /** The number of processes. Default: 3. */
  readonly size?: number;
  readonly folder: string;
  readonly signal: AbortSignal;
}

/** Processes that each embed a member, or that share a Redis server. */
export interface Deployment {
  readonly members: readonly Worker[];
  /** The members and the Redis server. */
  readonly processes: readonly ChildProcess[];
  readonly startClient: (name: string) => Promise<Worker>;
}

/** Sends the same order to all processes at once. */
export const askAll = <T>(workers: readonly Worker[], order: object): Promise<T[]> =>
  Promise.all(workers.map((worker) => worker.ask<T>(order)));

/** Starts the processes, runs `act`, and stops them. */
export async function withDeployment<T>(plan: Plan, act: (deployment: Deployment) => Promise<T>): Promise<T> {
  const { program, build, size, folder, signal } = plan;
  const names = memberNames(size);
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]!}`]));
  const servers = build === undefined ? [spawnRedis(folder, ports[0]!)] : [];
  const started: Worker[] = [];
  const start = async (name: string, own?: object): Promise<Worker> => {
    const given: ProcessOptions = build === undefined ? { redisPort: ports[0]! } : { build, peers, ...own };
    const worker = new Worker(name, program, given);
    started.push(worker);
    await startWorkers([worker]);
    return worker;
  };
  try {
    if (build === undefined) await answers(ports[0]!, signal);
    const members = await Promise.all(
      names.map((name, i) => start(name, { member: { name, port: ports[i]!, dataDir: path.join(folder, name) } })),
    );
    const processes = [...servers, ...members.map((member) => member.process)];
    return await act({ members, processes, startClient: start });
  } finally {
    await Promise.all(started.map((worker) => worker.close()));
    await stopServers(servers);
  }
}
