import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from '../load/worker.js';
import type { Suite, SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import { coterie } from '../systems/coterie.js';
import { itemCount, type ConfigOrder } from './config-work.js';

const listeners = 1_000;
const sizes = { full: { releases: 200, getMs: 5_000 }, quick: { releases: 20, getMs: 1_000 } } as const;
const warmUpReleases = 5;
/** After each release. The instance reports that it causes start within this time. */
const pauseMs = 250;

const order = (worker: Worker, config: ConfigOrder): Promise<number> => worker.call({ type: 'config', config });

/** How soon a release reaches its listeners, and how fast a client reads. */
export const configSuite: Suite = {
  summary: 'live configuration: the time from publish to 1,000 listeners, and get calls per second',
  cases: [],
  systems: [],
  async run({ quick, folder, signal, print }: SuiteOptions) {
    const { releases, getMs } = quick ? sizes.quick : sizes.full;
    const running = await coterie.start({ folder, signal });
    try {
      const members = await running.loaders();
      await order(members[0]!, { do: 'prepare' });
      const deliveries = [];
      let round = 0;
      for (const report of [true, false]) {
        await listen(members, report);
        const samples: number[] = [];
        for (let n = 0; n < warmUpReleases + releases; n++) samples.push(await deliver(members, ++round, signal));
        deliveries.push({ report, ...percentilesOf(samples.slice(warmUpReleases)) });
      }
      const getsPerSec = await order(members[0]!, { do: 'get', ms: getMs });
      const rows = deliveries.map(({ report, p50Ms, p99Ms, maxMs }) => [
        report ? 'with instance reports (default)' : 'report: false',
        ...[p50Ms, p99Ms, maxMs].map((ms) => ms.toFixed(2)),
      ]);
      print(`${listeners} listeners on ${members.length} processes, ${releases} releases of ${itemCount} items`);
      print(table([['publish to the last listener', 'p50 ms', 'p99 ms', 'max ms'], ...rows]));
      print(`get: ${Math.round(getsPerSec).toLocaleString('en-US')} calls/s`);
      return { rows: [], config: { listeners, releases, items: itemCount, deliveries, getsPerSec } };
    } finally {
      await running.close();
    }
  },
};

async function listen(members: readonly Worker[], report: boolean): Promise<void> {
  const upTo = (i: number): number => Math.floor((listeners * i) / members.length);
  await Promise.all(
    members.map((member, i) => order(member, { do: 'listen', clients: upTo(i + 1) - upTo(i), report })),
  );
}

/** Publishes on a follower, which is the longer path. @returns ms from the call until the last listener ran */
async function deliver(members: readonly Worker[], round: number, signal: AbortSignal): Promise<number> {
  const calledMs = await order(members.at(-1)!, { do: 'publish', round });
  await sleep(pauseMs, undefined, { signal });
  const lastMs = await Promise.all(members.map((member) => order(member, { do: 'await', round })));
  return Math.max(...lastMs) - calledMs;
}

function percentilesOf(samples: readonly number[]): { p50Ms: number; p99Ms: number; maxMs: number } {
  const sorted = [...samples].sort((a, b) => a - b);
  const at = (share: number): number => sorted[Math.ceil(share * sorted.length) - 1]!;
  return { p50Ms: at(0.5), p99Ms: at(0.99), maxMs: at(1) };
}
