// The systems of the one-host rows: a shared peer, called from its host or from another process, and one Redis server.
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import type { Mark } from '../load/worker-messages.js';
import { startWorkers, Worker } from '../load/worker.js';
import { inBuild } from '../method/other-build.js';
import { coterie } from './coterie.js';
import { answers, redis, spawnRedis } from './redis.js';
import { stopServers } from './server-process.js';
import type { RunningSystem, System } from './system.js';

const sharedModule = new URL('./coterie-shared.js', import.meta.url);

/** @param callers the process in which the callers run */
export function sharedPeerSystem(callers: 'host' | 'worker'): System {
  return {
    ...coterie,
    name: `coterie-${callers}`,
    members: 1,
    async start({ folder, execArgv, build }) {
      const module = inBuild(sharedModule, build);
      const start = (name: string) => new Worker(name, module, { dataDir: path.join(folder, 'a') }, execArgv);
      // The first process to open the directory becomes the host.
      const host = await startWorkers([start('host')]);
      return served(callers === 'host' ? host : await startWorkers([start('worker'), ...host]));
    },
  };
}

/** @param processes the callers first, the host last */
function served(processes: readonly Worker[]): RunningSystem {
  return {
    processes: processes.map((each) => each.process),
    loaders: () => Promise.resolve(processes),
    async mark() {
      const loaders = await Promise.all(processes.map((each) => each.call<Mark>({ type: 'mark' })));
      const leader = loaders.at(-1)!;
      const cpuMicros = loaders.reduce((sum, mark) => sum + mark.cpuMicros, 0);
      return { loaders, leader, cpuMicros, rssBytes: leader.rssBytes };
    },
    async close() {
      for (const each of processes) await each.close();
    },
  };
}

/** One server that syncs every write, and one process of callers. */
export const oneRedis: System = {
  name: 'redis',
  members: 1,
  unavailable: redis.unavailable,
  async start({ folder, signal }) {
    const [port = 0] = await freePorts(1);
    const server = spawnRedis(folder, port);
    try {
      await answers(port, signal);
      const callers = new Worker('callers', new URL('./redis-callers.js', import.meta.url), { port });
      await startWorkers([callers]);
      return {
        processes: [server, callers.process],
        loaders: () => Promise.resolve([callers]),
        async mark() {
          const leader = await callers.call<Mark>({ type: 'mark' });
          return { loaders: [leader], leader };
        },
        close: () => callers.close().finally(() => stopServers([server])),
      };
    } catch (error) {
      await stopServers([server]);
      throw error;
    }
  },
};
