import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { connect } from 'node:net';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { startWorkers, Worker } from '../load/worker.js';
import type { RedisClientOptions } from './redis-client.js';
import { canRun, stopServers } from './server-process.js';
import type { SystemOptions } from './system.js';

const clientModule = new URL('./redis-client.js', import.meta.url);
const members = 3;
const readyMsMax = 20_000;

/** Where Redis is: `REDIS_BIN`, or in the path. */
const binary = (): string => process.env.REDIS_BIN ?? 'redis-server';

/** The version of the server that `spawnRedis` starts, such as `8.8.0`. */
export const redisVersion = (): string | undefined =>
  / v=(\S+)/.exec(execFileSync(binary(), ['--version'], { encoding: 'utf8' }))?.[1];

/** The settings with which a server is as durable as a member. */
export const syncEveryWrite: readonly string[] = ['--save', '', '--appendonly', 'yes', '--appendfsync', 'always'];

/** Starts a server on loopback. @param settings those that differ from Redis's defaults */
export function spawnRedis(folder: string, port: number, settings = syncEveryWrite): ChildProcess {
  const dir = path.join(folder, `redis-${port}`);
  fs.mkdirSync(dir);
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--dir', dir];
  return spawn(binary(), [...args, ...settings], { stdio: 'ignore' });
}

/** Three servers that know nothing of one another, as `redlock` wants them, each of which syncs every write. */
export const redis = {
  name: 'redlock',
  unavailable: (): string | undefined =>
    canRun(binary()) ? undefined : `there is no ${binary()}: install redis-server, or name the program in REDIS_BIN`,
  async start({ folder, signal }: SystemOptions): Promise<RedisLocks> {
    const ports = await freePorts(members);
    const servers = ports.map((port) => spawnRedis(folder, port));
    try {
      await Promise.all(ports.map((port) => answers(port, signal)));
      const options: RedisClientOptions = { ports };
      const workers = ports.map((_, i) => new Worker(`clients ${i + 1}`, clientModule, options));
      await startWorkers(workers);
      return {
        loaders: () => Promise.resolve(workers),
        async close() {
          await Promise.all(workers.map((worker) => worker.close()));
          await stopServers(servers);
        },
      };
    } catch (error) {
      await stopServers(servers);
      throw error;
    }
  },
};

interface RedisLocks {
  loaders(): Promise<readonly Worker[]>;
  close(): Promise<void>;
}

/** Resolves when a server accepts connections. */
export async function answers(port: number, signal: AbortSignal): Promise<void> {
  const until = performance.now() + readyMsMax;
  for (;;) {
    const open = await new Promise<boolean>((resolve) => {
      const socket = connect(port, '127.0.0.1', () => resolve(true));
      socket.once('error', () => resolve(false));
      socket.once('connect', () => socket.destroy());
    });
    if (open) return;
    if (performance.now() > until) throw new Error(`Redis does not answer within ${readyMsMax} ms`);
    await sleep(50, undefined, { signal });
  }
}
