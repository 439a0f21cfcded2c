import { setTimeout as sleep } from 'node:timers/promises';
import { createCron, type AnyKv } from 'coterie';
import { atOnce, fill, growthCase, type GrowthCase, type Round, type Scene } from './growth-case.js';

const tz = 'Europe/Berlin';
const periodMs = 2_000;

/** Schedules each job in each store. A round is one run of all jobs, which are due in the same second. */
async function dueTogether({ own }: Scene, stores: readonly AnyKv[], jobs: number): Promise<Round> {
  let runs = 0;
  for (const kv of stores) {
    const cron = createCron(kv);
    await fill(jobs, async (n) => own(await cron.schedule(`job-${n}`, '*/2 * * * * *', () => runs++, { tz })));
  }
  await sleep(periodMs - ((Date.now() + 50) % periodMs));
  return async () => {
    const before = runs;
    await sleep(periodMs);
    return runs - before;
  };
}

export const cronCases: readonly GrowthCase[] = [
  growthCase('cron-schedule-jobs', 'schedule, all in one tick', 100, ({ peer, size, untimed }) => {
    let next = 0;
    return async () => {
      const schedule = () => createCron(peer).schedule(`job-${next++}`, '0 3 * * *', () => undefined, { tz });
      const jobs = await Promise.all(Array.from({ length: size }, schedule));
      return untimed(() => atOnce(size, (n) => jobs[n]!.close()));
    };
  }),
  growthCase('cron-due-jobs', 'run, all due together', 100, (scene) => dueTogether(scene, [scene.peer], scene.size)),
  {
    name: 'cron-processes',
    operation: 'run',
    size: 3,
    documented: 'docs/recipes/cron.md',
    prepare: async (scene) => dueTogether(scene, await scene.clients(scene.size), 3),
  },
];
