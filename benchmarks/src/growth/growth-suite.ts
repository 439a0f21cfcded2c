import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { adapterCases } from './adapter-cases.js';
import { barrierCases } from './barrier-cases.js';
import { cacheCases } from './cache-cases.js';
import { configCases } from './config-cases.js';
import { counterCases } from './counter-cases.js';
import { cronCases } from './cron-cases.js';
import type { GrowthCase } from './growth-case.js';
import { leadershipCases } from './leadership-cases.js';
import { limiterCases } from './limiter-cases.js';
import { lockCases } from './lock-cases.js';
import { measure, type Cost } from './measure.js';
import { queueCases } from './queue-cases.js';
import { registryCases } from './registry-cases.js';
import { topicCases } from './topic-cases.js';

const families: Readonly<Record<string, readonly GrowthCase[]>> = {
  locks: lockCases,
  leadership: leadershipCases,
  barriers: barrierCases,
  counters: counterCases,
  cron: cronCases,
  registry: registryCases,
  config: configCases,
  cache: cacheCases,
  limiter: limiterCases,
  topics: topicCases,
  queues: queueCases,
  adapters: adapterCases,
};

const factor = 10;
const longerMax = 4;
const ratioMax = 2;
const measuredCpuMs = { full: 250, quick: 50 };
const widths = [-28, -34, 7, 10, 10, 7, 9];

const line = (cells: readonly string[]): string =>
  cells
    .map((cell, i) =>
      widths[i] === undefined ? cell : widths[i] < 0 ? cell.padEnd(-widths[i]) : cell.padStart(widths[i]),
    )
    .join(' ')
    .trimEnd();
const figure = (us: number): string => us.toFixed(us < 1 ? 3 : us < 100 ? 1 : 0);

/**
 * Warm code must not favor the larger size. So the usual size runs first as a warm-up, and is measured last, for longer
 * if the larger size took longer.
 */
async function compare(growthCase: GrowthCase, options: SuiteOptions): Promise<{ usual: Cost; large: Cost }> {
  const cpuMs = options.quick ? measuredCpuMs.quick : measuredCpuMs.full;
  const at = (size: number, ms: number) => inFolder(options, (folder) => measure(growthCase, size, ms, folder));
  await at(growthCase.size, cpuMs);
  const large = await at(growthCase.size * factor, cpuMs);
  return { large, usual: await at(growthCase.size, Math.min(large.cpuMs, cpuMs * longerMax)) };
}

/** Finds costs that grow faster than the work: every recipe at its usual size and at ten times that. */
export const growthSuite: Suite = {
  summary: 'CPU time per operation of every recipe and adapter, at its usual size and at ten times that',
  cases: Object.entries(families).flatMap(([family, cases]) => [family, ...cases.map(({ name }) => name)]),
  systems: [],
  async run(options: SuiteOptions) {
    const { cases, signal, print } = options;
    const chosen = Object.entries(families).flatMap(([family, all]) =>
      all.filter(({ name }) => cases === undefined || cases.has(family) || cases.has(name)),
    );
    const growth = [];
    const failures: string[] = [];
    print(line(['case', 'operation', 'size', 'CPU µs', `at ${factor} ×`, 'ratio', 'stall ms']));
    for (const growthCase of chosen) {
      signal.throwIfAborted();
      const { name, operation, size, documented } = growthCase;
      try {
        const { usual, large } = await compare(growthCase, options);
        const ratio = large.usPerOp / usual.usPerOp;
        const flag = ratio <= ratioMax ? '' : documented === undefined ? 'GROWS' : `grows: see ${documented}`;
        const costs = [figure(usual.usPerOp), figure(large.usPerOp), ratio.toFixed(2), large.stallMs.toFixed(0)];
        print(line([name, operation, String(size), ...costs, flag]));
        growth.push({ name, operation, size, usual, large, ratio, documented });
      } catch (error) {
        failures.push(`${name}: ${String(error)}`);
        print(`${name} failed: ${String(error)}`);
      }
    }
    const growing = growth.filter(({ ratio, documented }) => ratio > ratioMax && documented === undefined);
    print(`Above ${ratioMax} × without a documented reason: ${growing.map(({ name }) => name).join(', ') || 'none'}`);
    return { rows: [], growth, failures };
  },
};
