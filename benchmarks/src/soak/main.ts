// `npm run soak`: ages stores whose live data is constant, and fails if anything else keeps growing, or if memory
// exceeds the manual's formula.
//
// The workloads churn data, the names of recipes, and processes: clients, leaders and hosts. Each has the smallest
// `memoryBytes` and a small heap. The large loads then pass through the life of a cluster, while a lock stays held.
import { fork } from 'node:child_process';
import { setMaxListeners } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { interruption } from '../interruption.js';
import { table } from '../table.js';
import { calls } from './default-heap/calls.js';
import { heapCases, runHeapCases } from './default-heap/run-calls.js';
import { loads } from './loads.js';
import { aboveCeiling, MemoryPeak, smallHeap } from './memory-ceiling.js';
import { writeReport } from './report.js';
import { runLoad } from './run-load.js';
import type { Sample } from './sample.js';
import { extensionFactor, failuresOf, levelPeak } from './verdict.js';
import type { Order } from './workload-process.js';
import { MiB } from './workload.js';
import { cpuShare, workloads } from './workloads.js';

const usage = `npm run soak -- [WORKLOAD, LOAD or CASE…] [options]

  --minutes N   default 60, or 2 with --quick
  --quick       judges only counts and sizes, not CPU time or RSS; runs only the load pages by default
  --keys N      the most keys of a load; default 1000 with --quick
  --live-mib N  the live data of rolling-window and overwrites; default 48
  --cores N     the CPU time that all workloads share; default 1.5
  --out DIR     for the charts and samples; default build/soak
  --build X     runs the default-heap cases on another build: a built checkout, or a stored release's version

Workloads, which run at the same time: ${Object.keys(workloads).join(', ')}
Loads, which follow one at a time: ${Object.keys(loads).join(', ')}
Cases with Node's default heap, which run only if named, as peer/CALL or worker/CALL: ${Object.keys(calls).join(', ')}
The names "workloads", "loads" and "default-heap" select all of their kind.`;

/** A workload that is this late is stuck. */
const overrunMs = 300_000;

function parse() {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  const options = {
    minutes: text,
    'live-mib': text,
    cores: text,
    keys: text,
    out: text,
    build: text,
    quick: flag,
    help: flag,
  };
  const { values, positionals: given } = parseArgs({ options, allowPositionals: true });
  const groups = new Map(Object.entries({ workloads, loads, 'default-heap': heapCases }));
  const positionals = given.flatMap((name) => Object.keys(groups.get(name) ?? { [name]: true }));
  const { quick = false, help = false, out = 'build/soak' } = values;
  const number = (name: 'minutes' | 'live-mib' | 'cores' | 'keys', fallback: number, max = 30_000): number => {
    const value = Number(values[name] ?? fallback);
    if (value > 0 && value <= max) return value;
    throw new Error(`--${name} must be a positive number up to ${max}, not ${values[name]}`);
  };
  for (const name of positionals)
    if (!Object.hasOwn({ ...workloads, ...loads, ...heapCases }, name)) throw new Error(`unknown workload ${name}`);
  // Its figure is a CPU time, which a quick run does not judge.
  const all = Object.keys(workloads).filter((name) => !quick || name !== 'lock-after-jobs');
  const chosen =
    positionals.length > 0 ? [...new Set(positionals)] : [...all, ...(quick ? ['pages'] : Object.keys(loads))];
  const names = chosen.filter((name) => name in workloads);
  const cases = chosen.filter((name) => name in heapCases);
  if (values.build !== undefined && cases.length < chosen.length)
    throw new Error('--build works only with the default-heap cases');
  const keysMax = Math.ceil(number('keys', quick ? 1_000 : 1e9, 1e9));
  const sized = Object.entries(loads)
    .filter(([name]) => chosen.includes(name))
    .map(([name, load]) => ({ ...load, name, keys: Math.min(load.keys, keysMax) }));
  const shares = names.reduce((sum, name) => sum + cpuShare(name), 0);
  const [seconds, cores] = [60 * number('minutes', quick ? 2 : 60), number('cores', 1.5) / shares];
  return {
    names,
    sized,
    cases,
    build: values.build,
    help,
    out,
    each: { seconds, quick, cores, liveBytes: Math.ceil(number('live-mib', 48)) * MiB },
  };
}

/** @returns its failures */
async function runWorkload(order: Order, samples: Sample[], signal: AbortSignal): Promise<string[]> {
  const execArgv = ['--expose-gc', smallHeap];
  const secondsMax = order.seconds * (order.quick ? extensionFactor : 1);
  const limits = { signal, timeout: Math.ceil(secondsMax * 1_000) + overrunMs, killSignal: 'SIGKILL' } as const;
  const child = fork(new URL('./workload-process.js', import.meta.url), [JSON.stringify(order)], {
    execArgv,
    ...limits,
  });
  child.on('message', (sample: Sample) => samples.push(sample));
  child.on('error', (error) => signal.aborted || console.error(error.message));
  const peak = new MemoryPeak(child);
  const ended = await new Promise<string | number | null>((resolve) =>
    child.once('close', (code, killedBy) => resolve(killedBy ?? code)),
  );
  if (ended !== 0) return [`ended with ${ended}`];
  return [...failuresOf(samples, order.quick), ...aboveCeiling(peak.take(), { members: samples[0]?.stores ?? 1 })];
}

function progress(runs: ReadonlyMap<string, readonly Sample[]>): string {
  const columns = [
    'seconds',
    'operations',
    'heap',
    'RSS',
    'descriptors',
    'timers',
    'keys',
    'CPU per operation',
  ] as const;
  const rows = [...runs].map(([name, samples]) => {
    const last = samples.at(-1);
    const figures = last === undefined ? [] : [...columns.map((column) => last[column]), levelPeak(samples)];
    return [name, ...figures.map((figure) => String(Math.round(10 * figure) / 10))];
  });
  return `${table([['MiB, µs', ...columns, 'LevelDB peak'], ...rows])}\n`;
}

async function soak({ names, sized, cases, build, out, each }: ReturnType<typeof parse>): Promise<number> {
  fs.mkdirSync(out, { recursive: true });
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-soak-'));
  process.once('exit', () => fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 }));
  const [signal, runs] = [interruption(), new Map(names.map((name) => [name, [] as Sample[]]))];
  setMaxListeners(names.length + sized.length + 2 * cases.length, signal);
  console.log(`soak: ${names.length} workloads for ${each.seconds / 60} minutes, then ${sized.length} loads\n`);
  if (!MemoryPeak.isMeasured) console.log('The memory ceiling is only checked on Linux.\n');
  const timer = setInterval(() => console.log(progress(runs)), Math.min(60_000, each.seconds * 300));
  const results = await Promise.all(
    [...runs].map(async ([name, samples]) => {
      const order = { ...each, name, cores: each.cores * cpuShare(name), folder: path.join(folder, name) };
      return (await runWorkload(order, samples, signal)).map((failure) => `${name}: ${failure}`);
    }),
  );
  clearInterval(timer);
  for (const { name, ...load } of sized) {
    console.log(`${name}: ${load.keys} keys`);
    results.push((await runLoad(load, path.join(folder, name), signal)).map((failure) => `${name}: ${failure}`));
  }
  results.push(...(await runHeapCases(cases, build, folder, signal)));
  const failed = results.filter(({ length }) => length > 0).length;
  const verdict = [...results.flat(), `soak: ${results.length - failed} passed, ${failed} failed`].join('\n');
  console.log(`${progress(runs)}\ncharts: ${writeReport(out, runs, verdict)}\n${verdict}`);
  return failed === 0 ? 0 : 1;
}

try {
  const asked = parse();
  if (asked.help) console.log(usage);
  else process.exitCode = await soak(asked);
} catch (error) {
  console.error(`${(error as Error).message}\n\n${usage}`);
  process.exitCode = 2;
}
