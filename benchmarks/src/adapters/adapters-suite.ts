import { setTimeout as sleep } from 'node:timers/promises';
import { askAll, withDeployment } from '../groups/deployment.js';
import type { Worker } from '../load/worker.js';
import { median } from '../row.js';
import { inFolder, type MicroRow, type Suite, type SuiteOptions } from '../suite.js';
import { redis } from '../systems/redis.js';
import { table } from '../table.js';
import type { Load, Order, Sample } from './adapter-process.js';

const systems = ['coterie', 'redis'] as const;
type Running = readonly { readonly system: string; readonly members: readonly Worker[] }[];

const cases: Readonly<Record<string, Load & { readonly what: string }>> = {
  'broadcast-1': { what: 'broadcasts, one at a time', width: 1 },
  'broadcast-256': { what: 'broadcasts, 256 in flight', width: 256 },
  'hot-key-1': { what: 'requests for one key, one at a time', width: 1, keys: 1 },
  'hot-key-64': { what: 'requests for one key, 64 in flight', width: 64, keys: 1 },
  'many-keys-1': { what: 'requests for 10,000 keys, one at a time', width: 1, keys: 10_000 },
  'many-keys-64': { what: 'requests for 10,000 keys, 64 in flight', width: 64, keys: 10_000 },
};

/** A row with one operation at a time also has the median and the 99th percentile of its latencies. */
export interface AdapterRow extends MicroRow {
  readonly p50Us?: number;
  readonly p99Us?: number;
}

const program = new URL('./adapter-process.js', import.meta.url);
const turnMsMax = 30_000;

/** Keeps all systems running during `act`, so that their runs can alternate. */
function withSystems<T>(
  names: readonly string[],
  options: SuiteOptions,
  act: (all: Running) => Promise<T>,
): Promise<T> {
  const [system, ...others] = names;
  if (system === undefined) return act([]);
  const plan = { program, build: system === 'coterie' ? 'coterie' : undefined, signal: options.signal };
  return inFolder(options, (folder) =>
    withDeployment({ ...plan, folder }, async ({ members }) => {
      const ports = await askAll<number>(members, { type: 'listen' } satisfies Order);
      await Promise.all(
        members.map((each, i) => each.ask({ type: 'connect', port: ports.at(i - 1)! } satisfies Order)),
      );
      return withSystems(others, options, (rest) => act([{ system, members }, ...rest]));
    }),
  );
}

/** Each process generates the load in turn, so that the leader and both followers count. */
async function runOnce(members: readonly Worker[], load: Load, { quick, signal }: SuiteOptions) {
  const samples: Sample[] = [];
  for (const member of members) {
    signal.throwIfAborted();
    // A lost broadcast would otherwise stop the suite forever.
    const late = sleep(turnMsMax, undefined, { ref: false }).then(() => {
      throw new Error(`${member.name} did not finish within ${turnMsMax} ms`);
    });
    const order: Order = { type: 'run', ...load, ms: quick ? 100 : 500 };
    samples.push(await Promise.race([member.ask<Sample>(order), late]));
  }
  const total = (kind: 'count' | 'ms'): number => samples.reduce((sum, sample) => sum + sample[kind], 0);
  return { rate: (1_000 * total('count')) / total('ms'), latenciesMs: samples.flatMap((one) => one.latenciesMs) };
}

async function measure(name: string, running: Running, options: SuiteOptions): Promise<AdapterRow[]> {
  const all = running.map((each) => ({ ...each, runs: [] as Awaited<ReturnType<typeof runOnce>>[] }));
  for (let round = 0; round <= options.repeat; round++)
    for (const { members, runs } of all) runs.push(await runOnce(members, cases[name]!, options));
  return all.map(({ system, runs: [_warmUp, ...runs] }) => {
    const opsPerSec = median(runs.map(({ rate }) => rate));
    const us = runs.flatMap(({ latenciesMs }) => latenciesMs.map((ms) => 1_000 * ms)).sort((a, b) => a - b);
    const latency = us.length === 0 ? {} : { p50Us: median(us), p99Us: us[Math.ceil(0.99 * us.length) - 1]! };
    return { case: name, system, opsPerSec, usPerOp: 1e6 / opsPerSec, ...latency };
  });
}

function tableOf(title: string, rows: readonly AdapterRow[], figure: 'opsPerSec' | 'p50Us' | 'p99Us'): string[] {
  const shown = (value: number, digits: number): string =>
    Number.isNaN(value) ? '-' : value.toLocaleString('en-US', { maximumFractionDigits: digits });
  const lines = Object.entries(cases).flatMap(([name, { what }]) => {
    const [own = NaN, other = NaN] = systems.map(
      (system) => rows.find((row) => row.case === name && row.system === system)?.[figure],
    );
    return own || other ? [[`${name}: ${what}`, shown(own, 0), shown(other, 0), shown(own / other, 2)]] : [];
  });
  return lines.length === 0 ? [] : [table([[`adapters: ${title}`, ...systems, 'coterie / redis'], ...lines])];
}

/** The Socket.IO adapter and the rate-limit store, beside those for Redis. */
export const adaptersSuite: Suite = {
  summary: "Socket.IO broadcasts and rate-limited requests, beside the libraries' Redis adapters",
  cases: Object.keys(cases),
  systems,
  async run(options) {
    const chosen = systems.filter((name) => options.systems?.has(name) ?? true);
    const missing = chosen.includes('redis') ? redis.unavailable() : undefined;
    if (missing !== undefined) options.print(`redis is skipped: ${missing}`);
    const wanted = chosen.filter((name) => name === 'coterie' || missing === undefined);
    const rows: AdapterRow[] = [];
    await withSystems(wanted, options, async (running) => {
      for (const name of Object.keys(cases).filter((each) => options.cases?.has(each) ?? true))
        rows.push(...(await measure(name, running, options)));
    });
    const tables = [
      ...tableOf('operations per second', rows, 'opsPerSec'),
      ...tableOf('median latency in µs', rows, 'p50Us'),
      ...tableOf('p99 latency in µs', rows, 'p99Us'),
    ];
    options.print(tables.join('\n\n'));
    return { rows };
  },
};
