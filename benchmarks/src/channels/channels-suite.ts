import fs from 'node:fs';
import path from 'node:path';
import { commitId } from '../commit-id.js';
import type { Worker } from '../load/worker.js';
import { alternate, naming, type Contender } from '../method/alternation.js';
import { planOf, type Plan } from '../method/plan.js';
import type { Round } from '../method/stability.js';
import type { TurnResult } from '../method/turn-limit.js';
import { marginLegend } from '../report/tables.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { redis, redisVersion } from '../systems/redis.js';
import { broadcastCases, callCases, messageCases, type ChannelCase } from './cases.js';
import type { Order } from './channel-process.js';
import { channelTable, missedRequirements, rowsOf, type ChannelRow } from './channels-report.js';
import { prepareMoleculer } from './moleculer-calls.js';
import { broadcastSystems, callSystems, messageSystems, Setup, type StartSystem } from './setups.js';

type Named<T> = readonly (readonly [name: string, T])[];

/** One table of a suite. */
interface Part {
  readonly title: string;
  readonly cases: Readonly<Record<string, ChannelCase>>;
  readonly systems: Readonly<Record<string, StartSystem>>;
}

const channelParts = [
  { title: 'messages per second (times Redis)', cases: messageCases, systems: messageSystems },
  { title: 'Socket.IO broadcasts per second (times Redis)', cases: broadcastCases, systems: broadcastSystems },
];
const moleculerParts = [{ title: 'calls per second (times Redis)', cases: callCases, systems: callSystems }];

/** Eight systems alternate, and no checkpoint needs to be covered, so the turns are shorter than the method's. */
const shortTurns = { turnMs: 250, turnsMin: 6, turnsMax: 12 };

function planFor({ warmUp }: ChannelCase, options: SuiteOptions): Plan {
  const plan = planOf({ warmUp }, options);
  return options.quick || options.seconds !== undefined ? plan : { ...plan, ...shortTurns };
}

/** A subscriber that finds a fault stops answering, so a turn also waits for the failure of any process. */
function contenderOf(name: string, setup: Setup, driver: Worker): (load: ChannelCase) => Contender<null> {
  const failure = Promise.race(setup.workers.map((each) => each.ask<never>({ type: 'failure' } satisfies Order)));
  // It also rejects when the processes are stopped after the last turn.
  failure.catch(() => undefined);
  return (load) => ({
    name,
    processes: setup.processes,
    run: (limit) => Promise.race([failure, driver.ask<TurnResult>({ type: 'run', load, limit } satisfies Order)]),
    mark: () => Promise.resolve(null),
  });
}

/** Starts the systems, and measures each case on them. */
function measureRound(cases: Named<ChannelCase>, systems: Named<StartSystem>, options: SuiteOptions): Promise<Round[]> {
  const { signal } = options;
  return inFolder(options, async (folder) => {
    const setups: Setup[] = [];
    try {
      const started: ReturnType<typeof contenderOf>[] = [];
      for (const [name, start] of systems) {
        signal.throwIfAborted();
        const setup = new Setup(fs.mkdtempSync(path.join(folder, name)), signal);
        setups.push(setup);
        started.push(contenderOf(name, setup, await naming(name, start(setup))));
      }
      const measured: Round[] = [];
      for (const [name, each] of cases) {
        console.error(`measuring ${name}`);
        const contenders = started.map((contender) => contender(each));
        measured.push((await alternate(contenders, planFor(each, options), signal)).warm!);
      }
      return measured;
    } finally {
      await Promise.all(setups.map((setup) => setup.close()));
    }
  });
}

/** `--systems redis` stands for both of its settings. */
const listedName = (system: string): string => (system.startsWith('redis') ? 'redis' : system);

async function measure(parts: readonly Part[], options: SuiteOptions) {
  const { repeat, quick, print } = options;
  const wanted = new Set(options.systems ?? namesOf(parts).systems);
  const missing = redis.unavailable();
  if (missing !== undefined && wanted.delete('redis')) print(`redis is skipped: ${missing}`);
  const about = { commit: commitId(), redis: wanted.has('redis') ? redisVersion() : undefined };
  if (about.redis !== undefined) print(`Redis ${about.redis}`);
  const rows: ChannelRow[] = [];
  for (const part of parts) {
    const cases = Object.entries(part.cases).filter(([name]) => options.cases?.has(name) ?? true);
    const systems = Object.entries(part.systems).filter(([name]) => wanted.has(listedName(name)));
    if (cases.length === 0 || systems.length === 0) continue;
    const rounds: Round[][] = [];
    while (rounds.length < repeat) rounds.push(await measureRound(cases, systems, options));
    const roundsOf = (at: number): Round[] => rounds.map((round) => round[at]!);
    const own = cases.flatMap(([name], at) => rowsOf(name, roundsOf(at)));
    print(`${channelTable(part.title, own)}\n`);
    rows.push(...own);
  }
  for (const row of rows) if (row.note !== undefined) print(`${row.case}, ${row.system}: ${row.note}`);
  if (rows.some((row) => row.unresolved)) print(marginLegend);
  const failures = quick ? [] : missedRequirements(rows);
  for (const line of failures) print(line);
  if (quick) print('A quick run is too short to fail on a requirement.');
  return { ...about, method: 'turns', repeat, rows, failures };
}

const namesOf = (parts: readonly Part[]): Pick<Suite, 'cases' | 'systems'> => ({
  cases: parts.flatMap(({ cases }) => Object.keys(cases)),
  systems: [...new Set(parts.flatMap(({ systems }) => Object.keys(systems).map(listedName)))],
});

/** Channels and the Socket.IO adapters, beside Redis. */
export const channelsSuite: Suite = {
  summary: 'publish and subscribe on each kind of handle, and Socket.IO broadcasts, beside Redis',
  ...namesOf(channelParts),
  run: (options) => measure(channelParts, options),
};

/** The example's transporter for Moleculer, beside Moleculer's own for Redis. */
export const moleculerSuite: Suite = {
  summary: "Moleculer's calls on three members, beside its Redis transporter",
  ...namesOf(moleculerParts),
  run(options) {
    prepareMoleculer();
    return measure(moleculerParts, options);
  },
};
