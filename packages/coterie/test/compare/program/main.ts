// Runs the cells whose names match the second argument on the build that `coterie` resolves to, and writes what they
// recorded to the file that the first argument names.
import './virtual-globals.js';
import { writeFileSync } from 'node:fs';
import type { TestCluster } from 'coterie/testing';
import { adapterScenarios, adapterTours } from './adapters.js';
import { App } from './app.js';
import { callbackScenarios, callbackTours } from './callbacks.js';
import { sleep, withCluster } from './cluster.js';
import { configScenarios, configTours } from './configuration.js';
import { holderScenarios, holderTours } from './holders.js';
import { kvScenarios, kvTours } from './kv.js';
import { Recording, show, type Recorded } from './recording.js';
import { faults, noteKeys, readInHook, Run } from './run.js';
import { viewScenarios, viewTours } from './views.js';
import { workScenarios, workTours } from './work.js';

const scenarios = [
  kvScenarios,
  holderScenarios,
  workScenarios,
  viewScenarios,
  configScenarios,
  adapterScenarios,
  callbackScenarios,
];
const tours = [kvTours, holderTours, workTours, viewTours, configTours, adapterTours, callbackTours];
const cells = new Map<string, (cluster: TestCluster<3>, recording: Recording) => Promise<void>>();

for (const [title, scenario] of scenarios.flatMap((each) => Object.entries(each))) {
  cells.set(`${title} / a hook reads`, (cluster, recording) => readInHook(new Run(cluster, recording, 0), scenario));
  for (const [fault, inject] of Object.entries(faults))
    for (const callers of [1, 100])
      cells.set(`${title} / ${fault} / ${callers}`, async (cluster, recording) => {
        const run = new Run(cluster, recording, callers);
        await run.start(scenario);
        await inject(run);
      });
}

for (const [title, tour] of tours.flatMap((each) => Object.entries(each)))
  cells.set(`${title} / tour`, async ({ peers }, recording) => {
    const apps = [new App(peers[0], recording), new App(peers[1], recording)] as const;
    await tour(...apps, peers[2]);
    await recording.measure('idle', () => sleep(3_000));
    for (const app of apps) app.endPhase('in the tour');
    await noteKeys(peers[2], recording);
    recording.costs['left: leases'] = (await peers[2].leases()).length;
  });

// Virtual time would not wait for the libraries that recipes load at their first use.
await Promise.all([import('cockatiel'), import('croner'), import('lru-cache')]);

const [file, pattern] = process.argv.slice(2) as [string, string];
const recorded: Record<string, Recorded> = {};
let recording = new Recording();
process.on('unhandledRejection', (error) => recording.note('unhandled rejections', show(error)));
for (const [name, play] of cells) {
  if (!new RegExp(pattern).test(name)) continue;
  const own = (recording = new Recording());
  await withCluster(async (cluster) => {
    const hangs = sleep(300_000).then(() => Promise.reject(new Error('the cell hangs')));
    await own
      .measure('whole cell', () => Promise.race([play(cluster, own), hangs]))
      .catch((error: unknown) => own.note('broken', String(error)));
    recorded[name] = structuredClone(own);
  });
}
writeFileSync(file, JSON.stringify(recorded));
process.exit();
