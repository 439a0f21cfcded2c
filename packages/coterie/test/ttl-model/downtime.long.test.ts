import { afterAll, beforeAll, expect, test } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { loadBuilds, type BuildName, type Builds } from './builds.js';
import { FakeSystem, type ClockError } from './fake-system.js';
import {
  dayMs,
  historyText,
  hourMs,
  kinds,
  minuteMs,
  randomClusterHistory,
  randomHistory,
  secondMs,
} from './history.js';
import type { History, SoloLayout, Step } from './history.js';
import { replay, shrink } from './replay.js';

const seedsByDefault = 12;
const firstSeed = Number(process.env.COTERIE_TTL_SEED ?? 1);
const seeds = Number(process.env.COTERIE_TTL_SEEDS ?? seedsByDefault);
/** A batch goes on until every kind of event has happened, for at most so many more seeds. */
const extraSeedsMax = 200;
/** Hang margins. A failure is replayed many times, to shorten it. */
const historyMsMax = 60_000;
const shrinkMsMax = 900_000;

const newPath = temporaryPaths();
const system = new FakeSystem();
let faked: Disposable;
let builds: Builds;

beforeAll(async () => {
  faked = system.install();
  builds = await loadBuilds(newPath());
}, 300_000);

afterAll(() => faked[Symbol.dispose]());

/** @throws Error with the shortest history that was found to fail */
async function check(title: string, history: History, events = new Set<string>()): Promise<void> {
  const world = { system, builds, newPath, events };
  const failure = await replay(world, history);
  if (failure === undefined) return;
  const [short, { error }] = await shrink(world, history, failure);
  throw new Error(`${title}: ${error.message}, in\n  ${historyText(short)}`, { cause: failure.error });
}

const sources = (build: BuildName): string[] =>
  ['online', 'offline'].map((way) => `an ${way} backup of the ${build} build`);

const commonEvents = [
  ...['key', 'lease', 'job'].map((kind) => `a ${kind} expires in a stop`),
  ...['openStore', 'openPeer'].map((opener) => `an expiry in the downtime of ${opener}`),
  ...['a stop', 'a crash', 'a restore', 'an idle run'].map((event) => `an expiry in ${event}`),
  ...['forward', 'back'].flatMap((way) => [`a step ${way} while running`, `a step ${way} while stopped`]),
  ...['fast', 'slow'].map((clock) => `an item outlives a start with a ${clock} clock`),
  ...sources('current').map((source) => `a restore of ${source}`),
  'a restore by the released build',
  'a suspend',
  'a renewal',
  'an item of a rollback outlives the next upgrade',
  'a lease outlives its TTL in a backup',
  'a lease is rescued after a restore',
];

/** Only a large batch waits for these. The written cases reach them in every run. */
const rareEvents = [
  'a counter expires in a stop',
  'an expiry in the downtime of openSharedPeer',
  ...['with', 'without'].map((word) => `an expiry in a reboot ${word} a boot id`),
  ...['key', 'counter', 'job'].map((kind) => `a ${kind} expires in a backup`),
  ...sources('current').map((source) => `an expiry in ${source}`),
  ...sources('released').map((source) => `a restore of ${source}`),
  'an early end by a fast clock',
  'an item outlives a boot in 1970',
];

function expectedEvents(): string[] {
  if (seeds < seedsByDefault) return [];
  return seeds < 100 ? commonEvents : [...commonEvents, ...rareEvents];
}

test('TTLs follow the model in random histories', { timeout: shrinkMsMax + seeds * historyMsMax }, async () => {
  const events = new Set<string>();
  const missing = (): string[] => expectedEvents().filter((each) => !events.has(each));
  for (let count = 0; count < seeds || (missing().length > 0 && count < seeds + extraSeedsMax); count++) {
    const seed = firstSeed + count;
    await check(`COTERIE_TTL_SEED=${seed} COTERIE_TTL_SEEDS=1`, randomHistory(seed), events);
  }
  expect(missing()).toEqual([]);
});

const start: Step = { do: 'start', build: 'current' };
const startReleased: Step = { do: 'start', build: 'released' };
const stop: Step = { do: 'stop' };
const wait = (ms: number): Step => ({ do: 'wait', ms });
const reboot = (error: ClockError): Step => ({ do: 'reboot', error });
const backUp = (build: BuildName): Step => ({ do: 'back up', build });
const writeAll = (ttlMs: number, id = 0): Step[] => kinds.map((kind) => ({ do: 'write', kind, id, ttlMs }));

/** A seed's history changes with the generator, so the cases that must stay are written out, one run to a line. */
function writtenCases(layout: SoloLayout): Record<string, Step[][]> {
  const restore: Step = { do: 'restore', build: 'current', layout };
  return {
    'an item outlives a boot in 1970': [
      [start, ...writeAll(30 * dayMs), stop],
      [reboot('1970'), start, ...writeAll(hourMs, 1), stop],
      [reboot(0), start],
    ],
    'an item of a rollback outlives the next upgrade': [
      [start, ...writeAll(30 * dayMs), stop],
      [wait(hourMs), startReleased, ...writeAll(5 * secondMs, 1), stop],
      [start],
    ],
    'a lease is rescued after a restore': [
      [start, ...writeAll(minuteMs), backUp('current'), stop],
      [wait(hourMs), restore, wait(hourMs), start, { do: 'renew', kind: 'lease', id: 0 }],
    ],
    'an expiry in an offline backup of the current build': [
      [start, ...writeAll(minuteMs), stop],
      [wait(hourMs), backUp('current'), restore, start],
    ],
    'a restore of an offline backup of the released build': [
      [startReleased, ...writeAll(minuteMs), backUp('released'), stop],
      [wait(hourMs), restore, backUp('released'), wait(hourMs), restore, start],
    ],
    'an item outlives a start with a slow clock': [
      [start, ...writeAll(30 * dayMs), { do: 'crash' }],
      [wait(3 * dayMs), start, { do: 'crash' }],
      [reboot(-365 * dayMs), start],
    ],
    'an item outlives a start with a fast clock': [
      [start, ...writeAll(dayMs), ...writeAll(30 * dayMs, 1), stop],
      [{ do: 'set clock', error: 5 * dayMs }, start],
    ],
    'a restore of an online backup of the current build': [
      [start, ...writeAll(30 * dayMs), stop],
      [reboot(-5 * dayMs), start, ...writeAll(hourMs, 1), backUp('current'), stop],
      [reboot(0), restore, start],
    ],
    'a restore of an offline backup of the current build': [
      [start, ...writeAll(30 * dayMs), stop],
      [reboot(-5 * dayMs), start, ...writeAll(hourMs, 1), stop],
      [reboot(0), backUp('current'), restore, start],
    ],
    'an early end by a fast clock': [
      [start, ...writeAll(minuteMs), ...writeAll(dayMs, 1), stop],
      [wait(hourMs), reboot(0), { do: 'start', build: 'current', shared: true }, stop],
      [reboot(5 * dayMs), start],
    ],
  };
}

test('TTLs follow the model in the written cases', { timeout: shrinkMsMax }, async () => {
  const reached: string[] = [];
  for (const layout of ['store', 'peer'] as const) {
    for (const [event, runs] of Object.entries(writtenCases(layout))) {
      const events = new Set<string>();
      await check(event, { layout, hasBootId: layout === 'peer', steps: runs.flat() }, events);
      expect([...events], layout).toContain(event);
      reached.push(...events);
    }
  }
  expect(rareEvents.filter((event) => !reached.includes(event))).toEqual([]);
});

test.for([true, false])(
  'no clock ends the lease of a peer (boot id: %s)',
  { timeout: shrinkMsMax },
  async (hasBootId) => {
    const lease: Step = { do: 'write', kind: 'lease', id: 0, ttlMs: minuteMs };
    for (const writes of [[lease], writeAll(minuteMs)]) {
      for (const error of [3 * secondMs, 2 * minuteMs]) {
        const steps: Step[] = [start, ...writes, { do: 'crash' }, reboot(error), start, stop, start];
        await check('a move to a fast clock', { layout: 'peer', hasBootId, steps });
      }
    }
  },
);

test.for(['peer', 'cluster'] as const)(
  'daily reboots do not renew a long lease (%s)',
  { timeout: shrinkMsMax },
  async (layout) => {
    const writes: Step[] = [{ do: 'write', kind: 'lease', id: 0, ttlMs: 36 * hourMs }, ...writeAll(30 * dayMs, 1)];
    const night = [stop, wait(dayMs), reboot(0), start];
    await check('daily reboots', { layout, hasBootId: true, steps: [start, ...writes, ...night, ...night] });
  },
);

const clusterSeeds = Math.ceil(seeds / 6);

test('TTLs follow the model in a cluster', { timeout: shrinkMsMax + clusterSeeds * historyMsMax }, async () => {
  const events = new Set<string>();
  const steps = [start, ...writeAll(minuteMs), ...writeAll(dayMs, 1), stop, wait(hourMs), reboot(0), start];
  await check('an outage', { layout: 'cluster', hasBootId: true, steps }, events);
  expect([...events]).toContain('an expiry in the downtime of a cluster');
  expect([...events]).toContain('a lease outlives an outage');
  for (let seed = firstSeed; seed < firstSeed + clusterSeeds; seed++) {
    await check(`COTERIE_TTL_SEED=${seed} COTERIE_TTL_SEEDS=1`, randomClusterHistory(seed));
  }
});
