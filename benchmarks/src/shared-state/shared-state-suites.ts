import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { startWorkers, Worker } from '../load/worker.js';
import { inFolder, type MicroRow, type Suite, type SuiteOptions } from '../suite.js';
import { answers, redis, spawnRedis } from '../systems/redis.js';
import { stopServers } from '../systems/server-process.js';
import { table } from '../table.js';
import { cases, type CaseName, type Order } from './cases.js';
import type { ClientProcessOptions } from './client-process.js';

const clientModule = new URL('./client-process.js', import.meta.url);
const names = ['a', 'b', 'c'];
const systems = ['coterie', 'redis'] as const;
const defaultClients = 64;

type SystemName = (typeof systems)[number];

/** Starts three application processes: each a member, or all clients of one Redis server. */
async function measure(system: SystemName, wanted: readonly CaseName[], options: SuiteOptions, folder: string) {
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]!}`]));
  const servers = system === 'redis' ? [spawnRedis(folder, ports[0]!)] : [];
  let workers: readonly Worker[] = [];
  try {
    if (system === 'redis') await answers(ports[0]!, options.signal);
    workers = await startWorkers(
      names.map((name, i) => {
        const member = { name, port: ports[i]!, dataDir: path.join(folder, name), peers };
        const given: ClientProcessOptions = system === 'redis' ? { redisPort: ports[0]! } : member;
        return new Worker(name, clientModule, given);
      }),
    );
    const rows: MicroRow[] = [];
    for (const name of wanted) {
      const opsPerSec = await medianRate(workers, name, options);
      rows.push({ case: name, system, opsPerSec, usPerOp: 1e6 / opsPerSec });
    }
    return rows;
  } finally {
    await Promise.all(workers.map((worker) => worker.close()));
    await stopServers(servers);
  }
}

/** The sum over all processes. The first run warms up and is not counted. */
async function medianRate(workers: readonly Worker[], name: CaseName, options: SuiteOptions): Promise<number> {
  const ask = <T>(order: Order): Promise<T[]> => Promise.all(workers.map((worker) => worker.ask<T>(order)));
  // A group processes one message at a time, so more subscribers would only wait.
  const clients = name === 'group' ? 1 : (options.clients?.[0] ?? defaultClients);
  const rates: number[] = [];
  for (let run = 0; run <= options.repeat; run++) {
    options.signal.throwIfAborted();
    const each = await ask<number>({ type: 'run', name, clients, ms: options.quick || run === 0 ? 1_000 : 5_000 });
    await ask({ type: 'end' });
    if (run > 0) rates.push(each.reduce((sum, rate) => sum + rate));
  }
  return rates.sort((a, b) => a - b)[Math.floor(rates.length / 2)]!;
}

function suiteOf(suite: keyof typeof cases, summary: string): Suite {
  const notes: Readonly<Record<string, string>> = cases[suite];
  return {
    summary: `${summary}, beside Redis with appendfsync always`,
    cases: Object.keys(notes),
    systems,
    async run(options) {
      const wanted = Object.keys(notes).filter((name) => options.cases?.has(name) ?? true) as CaseName[];
      const rows: MicroRow[] = [];
      for (const system of systems.filter((name) => options.systems?.has(name) ?? true)) {
        const missing = system === 'redis' ? redis.unavailable() : undefined;
        if (missing !== undefined) options.print(`redis is skipped: ${missing}`);
        else rows.push(...(await inFolder(options, (folder) => measure(system, wanted, options, folder))));
      }
      const lines = wanted.map((name) => {
        const rates = systems.map(
          (system) => rows.find((row) => row.case === name && row.system === system)?.opsPerSec,
        );
        const [own, other] = rates;
        return [
          `${name}: ${notes[name]!}`,
          ...rates.map((rate) => (rate === undefined ? '-' : Math.round(rate).toLocaleString('en-US'))),
          own === undefined || other === undefined ? '-' : (own / other).toFixed(2),
        ];
      });
      options.print(table([[`${suite}: operations per second, three processes`, ...systems, 'ratio'], ...lines]));
      return { rows };
    },
  };
}

/** Cache hits and writes. */
export const cacheSuite = suiteOf('cache', 'cache hits and writes');
/** Takes of a rate limiter. */
export const limiterSuite = suiteOf('limiter', 'exact and leased takes of a rate limiter');
/** Publishing and consuming. */
export const topicSuite = suiteOf('topic', 'publishing to a topic, and consuming in a group');
