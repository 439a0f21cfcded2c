import { setTimeout as sleep } from 'node:timers/promises';
import type { Pauses } from '../failover/pauses.js';
import { Worker } from '../load/worker.js';
import { machineMs } from '../machine-ms.js';
import { median, sumOfCodes } from '../row.js';
import { inFolder, type SuiteOptions } from '../suite.js';
import type { Figures } from './figures.js';
import type { Started } from './footprint-orders.js';
import { MemberCluster } from './member-cluster.js';
import type { WritersOptions } from './writers.js';

const module = new URL('./writers.js', import.meta.url);
const size = 5;
const quorum = 3;
const times = { full: 5, quick: 3 };
const perSecond = 300;
const steadyMs = 3_000;
const writtenMsMax = 120_000;

/** All members are killed at once and started at once, while clients go on writing. */
export async function outage(options: SuiteOptions): Promise<Figures> {
  const { quick, signal } = options;
  return inFolder(options, async (folder) => {
    const cluster = await MemberCluster.of(size, folder, signal);
    let writers: Worker | undefined;
    try {
      await cluster.startAll();
      const given: WritersOptions = { urls: Object.values(cluster.peers), perSecond };
      writers = new Worker('writers', module, given);
      await writers.opened;
      const [ms, calledMs, readyMs, pauses]: [number[], number[], number[], Pauses[]] = [[], [], [], []];
      for (let time = 0; time < (quick ? times.quick : times.full); time++) {
        await sleep(steadyMs, undefined, { signal });
        await Promise.all(cluster.names.map((name) => cluster.kill(name)));
        pauses.push(...(await writers.ask<readonly Pauses[]>({ type: 'told' })));
        const begunMs = machineMs();
        for (const name of cluster.names) cluster.start(name);
        ms.push((await firstWrite(writers, pauses, signal)) - begunMs);
        const orders = cluster.names.map((name) => cluster.order<Started>(name, { do: 'started' }));
        const started = await Promise.all(orders);
        calledMs.push(ofQuorum(started.map((one) => one.calledMs)) - begunMs);
        readyMs.push(ofQuorum(started.map((one) => one.readyMs)) - begunMs);
      }
      pauses.push(...(await writers.ask<readonly Pauses[]>({ type: 'told' })));
      const failed = Object.entries(sumOfCodes(pauses.map((one) => one.failed))).map(([code, n]) => `${n} ${code}`);
      return {
        case: 'all',
        system: 'coterie',
        ms: median(ms),
        longestMs: Math.max(...ms),
        calledMs: median(calledMs),
        note: `${ms.length} times; three members were ready after ${median(readyMs).toFixed(0)} ms; ${failed.length === 0 ? 'no put failed' : `puts failed: ${failed.join(', ')}`}`,
      };
    } finally {
      await writers?.close();
      await cluster.close();
    }
  });
}

/** When the last member of a quorum reached it. */
const ofQuorum = (moments: readonly number[]): number => [...moments].sort((a, b) => a - b)[quorum - 1]!;

/** When the first put since was acknowledged. */
async function firstWrite(writers: Worker, pauses: Pauses[], signal: AbortSignal): Promise<number> {
  const until = performance.now() + writtenMsMax;
  while (performance.now() < until) {
    const told = await writers.ask<readonly Pauses[]>({ type: 'told' });
    pauses.push(...told);
    const first = Math.min(...told.map(({ firstMs }) => firstMs ?? Infinity));
    if (first !== Infinity) return first;
    await sleep(20, undefined, { signal });
  }
  throw new Error(`nothing was written within ${writtenMsMax} ms`);
}
