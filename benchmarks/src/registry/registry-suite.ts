import type { Worker } from '../load/worker.js';
import type { Suite, SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import { coterie } from '../systems/coterie.js';
import type { Moments, RegistryOrder } from './registry-work.js';

const sizes = {
  full: { services: 10_000, instances: 10, pickMs: 5_000, changes: 200 },
  quick: { services: 100, instances: 10, pickMs: 1_000, changes: 50 },
} as const;

const order = <T>(worker: Worker, registry: RegistryOrder): Promise<T> =>
  worker.call<T>({ type: 'registry', registry });

/** What it costs to know all services, how fast one is picked, and how soon a change is known. */
export const registrySuite: Suite = {
  summary: 'service discovery: picks, memory, and the time until a change is known everywhere',
  cases: [],
  systems: [],
  async run({ quick, folder, signal, print }: SuiteOptions) {
    const { services, instances, pickMs, changes } = quick ? sizes.quick : sizes.full;
    const running = await coterie.start({ folder, signal, execArgv: ['--expose-gc'] });
    try {
      const members = await running.loaders();
      const before = await memory(members, 0);
      const begun = performance.now();
      const upTo = (i: number): number => Math.floor((services * i) / members.length);
      await Promise.all(
        members.map((member, i) => order(member, { do: 'register', from: upTo(i), to: upTo(i + 1), instances })),
      );
      const registeredMs = performance.now() - begun;
      const registered = await memory(members, 0);
      signal.throwIfAborted();
      const followed = await memory(members, services);
      signal.throwIfAborted();
      const picks = {
        one: await order<number>(members[0]!, { do: 'pick', services: 1, ms: pickMs }),
        all: await order<number>(members[0]!, { do: 'pick', services, ms: pickMs }),
      };
      const seen = await untilSeen(members, changes);
      const rows = [
        ['pick, one service', `${Math.round(picks.one).toLocaleString('en-US')} /s`],
        [`pick, ${services} services in turn`, `${Math.round(picks.all).toLocaleString('en-US')} /s`],
        [`registering ${services * instances} instances`, `${(registeredMs / 1000).toFixed(1)} s`],
        ['heap of a process: before', `${before.toFixed(0)} MiB`],
        ['  with the instances that it registered', `${registered.toFixed(0)} MiB`],
        ['  and all services followed', `${followed.toFixed(0)} MiB`],
        ['a registration is known on all processes: p50', `${seen.p50Ms.toFixed(2)} ms`],
        ['  p99', `${seen.p99Ms.toFixed(2)} ms`],
      ];
      print(table([[`${services} services, ${services * instances} instances`, ''], ...rows]));
      return {
        rows: [],
        registry: {
          services,
          instances: services * instances,
          picks,
          registeredMs,
          before,
          registered,
          followed,
          seen,
        },
      };
    } finally {
      await running.close();
    }
  },
};

/** The largest heap of all processes, in MiB, when each follows so many services. */
async function memory(members: readonly Worker[], services: number): Promise<number> {
  const all = await Promise.all(members.map((member) => order<NodeJS.MemoryUsage>(member, { do: 'follow', services })));
  return Math.max(...all.map(({ heapUsed, external }) => heapUsed + external)) / 2 ** 20;
}

/** From the call that registers an instance until the last process knows it. */
async function untilSeen(members: readonly Worker[], times: number): Promise<{ p50Ms: number; p99Ms: number }> {
  await Promise.all(members.map((member) => order(member, { do: 'look' })));
  await order(members[0]!, { do: 'change', times });
  const last = String(times - 1);
  let told: readonly Moments[];
  do told = await Promise.all(members.map((member) => order<Moments>(member, { do: 'tell' })));
  while (!told.every((moments) => last in moments));
  const made = told[0]!;
  const ms = Array.from({ length: times }, (_, n) => {
    const seen = Math.max(...told.map((moments) => moments[String(n)] ?? 0));
    return (seen - made[`made ${n}`]!) / 1000;
  }).sort((a, b) => a - b);
  return { p50Ms: ms[Math.floor(times * 0.5)]!, p99Ms: ms[Math.floor(times * 0.99)]! };
}
