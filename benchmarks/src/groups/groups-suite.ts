import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from '../load/worker.js';
import { median } from '../row.js';
import { inFolder, type MicroRow, type Suite, type SuiteOptions } from '../suite.js';
import { redis } from '../systems/redis.js';
import { table } from '../table.js';
import { askAll, withDeployment } from './deployment.js';
import type { Order, Progress } from './group-process.js';

const systems = ['coterie', 'redis'] as const;
type SystemName = (typeof systems)[number];

interface Case {
  readonly what: string;
  /** In each process. */
  readonly workers: number;
  /** The default is one process: the leader. */
  readonly members?: number;
  readonly clients?: number;
  readonly workMs?: number;
  readonly bytes?: number;
}

const cases: Readonly<Record<string, Case>> = {
  few: { what: '4 workers', workers: 4 },
  many: { what: '64 workers', workers: 64 },
  'few-busy': { what: '4 workers, 20 ms of work', workers: 4, workMs: 20 },
  'many-busy': { what: '64 workers, 20 ms of work', workers: 64, workMs: 20 },
  members: { what: '3 members with 21 workers each', workers: 21, members: 3 },
  remote: { what: '1 client with 64 workers, 4 KiB', workers: 64, clients: 1, bytes: 4096 },
  clients: { what: '8 clients with 8 workers each, 4 KiB', workers: 8, clients: 8, bytes: 4096 },
  'clients-busy': { what: '8 clients with 8 workers each, 20 ms of work', workers: 8, clients: 8, workMs: 20 },
};

/** Each is the rate of `many` or `many-busy`, divided by that of another row. */
const ratios = [
  ['64 workers / 4 workers, with 20 ms of work (required: 5)', 'many-busy', 'few-busy', 'coterie'],
  ['64 workers / 64 workers of Redis (goal: 0.5)', 'many', 'many', 'redis'],
] as const;

const processModule = new URL('./group-process.js', import.meta.url);
const pollMs = 100;
const drainMsMax = 300_000;
let topics = 0;

const tell = <T>(workers: readonly Worker[], order: Order): Promise<T[]> => askAll<T>(workers, order);
const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0);

/** Publishes a backlog, and times it from the first `subscribe` to the last acknowledgement. */
async function drain(processes: readonly Worker[], each: Case, messages: number, signal: AbortSignal) {
  const { workers, workMs = 0, bytes = 100 } = each;
  const topic = `jobs-${topics++}`;
  await tell(processes.slice(0, 1), { type: 'publish', topic, messages, bytes });
  await tell(processes, { type: 'drain', topic, workers, workMs });
  for (let waitedMs = 0; waitedMs < drainMsMax; waitedMs += pollMs) {
    await sleep(pollMs, undefined, { signal });
    const all = await tell<Progress>(processes, { type: 'progress' });
    if (sum(all.map(({ handled }) => handled)) < messages) continue;
    await tell(processes, { type: 'stop' });
    const ms = Math.max(...all.map(({ endedMs }) => endedMs)) - Math.min(...all.map(({ beganMs }) => beganMs));
    return { rate: (1_000 * messages) / ms, download: sum(all.map((one) => one.bytes)) / messages / bytes };
  }
  throw new Error(`${each.what}: the backlog was not drained within ${drainMsMax} ms`);
}

async function measure(system: SystemName, names: readonly string[], options: SuiteOptions, folder: string) {
  const { quick, repeat, signal } = options;
  const plan = { program: processModule, build: system === 'redis' ? undefined : 'coterie', folder, signal };
  return withDeployment(plan, async ({ members, startClient }) => {
    const clients: Worker[] = [];
    const rows: MicroRow[] = [];
    for (const name of names) {
      const each = cases[name]!;
      while (clients.length < (each.clients ?? 0)) clients.push(await startClient(`client ${clients.length}`));
      const leader = members[Math.max(0, (await tell<boolean>(members, { type: 'leads' })).indexOf(true))]!;
      const local = each.members === undefined ? [leader] : members.slice(0, each.members);
      const processes = each.clients === undefined ? local : clients.slice(0, each.clients);
      // Four busy workers would need more than ten seconds for the full backlog.
      const messages = (quick ? 500 : 2_000) / (name === 'few-busy' ? 5 : 1);
      const isSlow = name === 'few-busy';
      await drain(processes, each, isSlow ? messages / 10 : messages, signal);
      const runs = [];
      while (runs.length < (isSlow ? 1 : repeat)) runs.push(await drain(processes, each, messages, signal));
      const opsPerSec = median(runs.map(({ rate }) => rate));
      const download = median(runs.map((run) => run.download)).toFixed(1);
      const note = each.bytes === undefined ? {} : { note: `downloads ${download} times the messages' size` };
      rows.push({ case: name, system, opsPerSec, usPerOp: 1e6 / opsPerSec, ...note });
    }
    return rows;
  });
}

/** Consumer groups that drain a backlog. */
export const groupsSuite: Suite = {
  summary: 'a consumer group drains a backlog, beside Redis Streams with appendfsync always',
  cases: Object.keys(cases),
  systems,
  async run(options) {
    const wanted = Object.keys(cases).filter((name) => options.cases?.has(name) ?? true);
    const rows: MicroRow[] = [];
    for (const system of systems.filter((name) => options.systems?.has(name) ?? true)) {
      const missing = system === 'redis' ? redis.unavailable() : undefined;
      if (missing !== undefined) options.print(`redis is skipped: ${missing}`);
      else if (wanted.length > 0)
        rows.push(...(await inFolder(options, (own) => measure(system, wanted, options, own))));
    }
    const rate = (name: string, system: SystemName): number =>
      rows.find((row) => row.case === name && row.system === system)?.opsPerSec ?? NaN;
    const shown = (value: number): string => (Number.isNaN(value) ? '-' : Math.round(value).toLocaleString('en-US'));
    const lines = wanted.map((name) => [
      `${name}: ${cases[name]!.what}`,
      ...systems.map((of) => shown(rate(name, of))),
    ]);
    options.print(table([['groups: messages per second', ...systems], ...lines]));
    for (const row of rows) if (row.note !== undefined) options.print(`${row.case}, ${row.system}: ${row.note}`);
    for (const [title, own, name, system] of ratios) {
      const ratio = rate(own, 'coterie') / rate(name, system);
      if (!Number.isNaN(ratio)) options.print(`${title}: ${ratio.toFixed(2)}`);
    }
    return { rows };
  },
};
