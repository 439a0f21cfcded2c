import type { ChildProcess } from 'node:child_process';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { Redis } from 'ioredis';
import { askAll } from '../groups/deployment.js';
import { startWorkers, Worker } from '../load/worker.js';
import { answers, spawnRedis, syncEveryWrite } from '../systems/redis.js';
import { cpuMicrosOf, stopServers } from '../systems/server-process.js';
import { memberNames } from '../systems/system.js';
import type { Layout, Setup } from './setups.js';
import type { Order, ShopOptions, WorkerCounts } from './shop-process.js';

const program = new URL('./shop-process.js', import.meta.url);
const replicasMsMax = 30_000;

/** Running totals of all servers of a system. */
export interface ServerCounts extends WorkerCounts {
  /** Undefined outside Linux. */
  readonly cpuUs: number | undefined;
}

/** The shop's workers, and the Redis servers if it has any. */
export class ShopServers {
  readonly #servers: ChildProcess[] = [];
  readonly #workers: Worker[] = [];

  get processes(): ChildProcess[] {
    return [...this.#servers, ...this.#workers.map((worker) => worker.process)];
  }

  /** Call `close` even if this fails. @returns the HTTP ports of the workers */
  async start(setup: Setup, layout: Layout, folder: string, signal: AbortSignal): Promise<number[]> {
    const ports = await freePorts(layout.copies);
    if (setup.store === 'redis') await this.#startRedis(setup, ports, folder, signal);
    for (const [i, name] of memberNames(layout.workers).entries()) {
      const place = setup.store === 'redis' ? { redisPort: ports[0]! } : coteriePlace(i, ports, folder);
      this.#workers.push(new Worker(name, program, { place, recommended: setup.recommended } satisfies ShopOptions));
    }
    await startWorkers(this.#workers);
    return askAll<number>(this.#workers, { type: 'listen' } satisfies Order);
  }

  async count(): Promise<ServerCounts> {
    const counts = await askAll<WorkerCounts>(this.#workers, { type: 'count' } satisfies Order);
    const indexes = counts.flatMap(({ commitIndex }) => commitIndex ?? []);
    const cpuUs = this.processes.reduce((sum, child) => sum + (cpuMicrosOf(child) ?? NaN), 0);
    return {
      jobsRun: counts.reduce((sum, { jobsRun }) => sum + jobsRun, 0),
      // A follower's index can lag behind the leader's.
      commitIndex: indexes.length === 0 ? undefined : Math.max(...indexes),
      cpuUs: Number.isNaN(cpuUs) ? undefined : cpuUs,
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.close()));
    await stopServers(this.#servers);
  }

  async #startRedis(setup: Setup, ports: readonly number[], folder: string, signal: AbortSignal): Promise<void> {
    const [primary = 0, ...replicas] = ports;
    const persistence = setup.synced ? syncEveryWrite : [];
    // By default, the first synchronization of a replica waits for five seconds.
    this.#servers.push(spawnRedis(folder, primary, [...persistence, '--repl-diskless-sync-delay', '0']));
    await answers(primary, signal);
    for (const port of replicas) {
      this.#servers.push(spawnRedis(folder, port, [...persistence, '--replicaof', '127.0.0.1', String(primary)]));
    }
    await untilReplicating(primary, replicas.length, signal);
  }
}

function coteriePlace(worker: number, ports: readonly number[], folder: string): ShopOptions['place'] {
  if (ports.length === 1) return { sharedDir: path.join(folder, 'shared') };
  const names = memberNames(ports.length);
  const name = names[worker]!;
  const peers = Object.fromEntries(names.map((each, i) => [each, `ws://127.0.0.1:${ports[i]!}`]));
  return { build: 'coterie', peers, member: { name, port: ports[worker]!, dataDir: path.join(folder, name) } };
}

async function untilReplicating(primary: number, replicas: number, signal: AbortSignal): Promise<void> {
  const client = new Redis(primary, '127.0.0.1', { retryStrategy: () => null });
  const endMs = performance.now() + replicasMsMax;
  try {
    while (((await client.info('replication')).match(/state=online/g) ?? []).length < replicas) {
      if (performance.now() > endMs) throw new Error(`Redis's replicas are not online after ${replicasMsMax} ms`);
      await sleep(50, undefined, { signal });
    }
  } finally {
    client.disconnect();
  }
}
