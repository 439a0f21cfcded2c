// Plays the manifests of examples/kubernetes with local processes, under load. Exits 0 if no put fails.
import type { Client } from 'coterie';
import { Controller } from './controller.js';
import { Load } from './load.js';
import { until } from './until.js';
import { usageOf } from './usage.js';

/** How long the leader of a fleet is measured. */
const measureMs = 10_000;

/** Waits until the members are exactly the running pods, all healthy, with the wanted number of voters. */
async function settled(pods: Controller, client: Client, what: string): Promise<void> {
  const names = pods.pods.map(({ name }) => name).sort();
  const voters = names.length >= 7 ? 5 : 3;
  let seen = '';
  await until(`autopilot after ${what}`, async () => {
    const members = await client.members.list();
    seen = members.map(({ name, role, healthy }) => `${name} ${role}${healthy ? '' : ' (down)'}`).join(', ');
    const healthy = members.filter((member) => member.healthy).map(({ name }) => name);
    const complete = members.length === names.length && healthy.sort().join() === names.join();
    return complete && members.filter(({ voter }) => voter).length === voters;
  }).catch((error: unknown) => Promise.reject(new Error(`${String(error)}; members: ${seen}`)));
  console.log(`${what}: ${names.length} members, ${voters} voters`);
}

/** The voters' names, the leader's first. */
async function votersOf(client: Client): Promise<string[]> {
  const members = await client.members.list();
  return ['leader', 'voter'].flatMap((wanted) => members.filter(({ role }) => role === wanted).map(({ name }) => name));
}

async function deploys(pods: Controller, client: Client): Promise<string> {
  const load = new Load(client, 300);
  // The client learns the other addresses from its first pod, which is the first to go.
  await settled(pods, client, 'the start');
  await pods.rollOut();
  await settled(pods, client, 'a rolling deploy');
  await pods.kill((await votersOf(client))[0]!);
  await pods.scale(3);
  await settled(pods, client, "rescheduling the leader's pod");
  for (const replicas of [7, 3, 7]) {
    await pods.scale(replicas);
    await settled(pods, client, `scaling to ${replicas}`);
  }
  return load.finish();
}

async function fleet(pods: Controller, client: Client): Promise<string> {
  const load = new Load(client, 50);
  for (const replicas of [3, 30]) {
    await pods.scale(replicas);
    await settled(pods, client, `scaling to ${replicas}`);
    const [leader] = await votersOf(client);
    const { pid } = pods.pods.find(({ name }) => name === leader)!;
    console.log(`the leader of ${replicas}: ${await usageOf(pid, measureMs)}`);
  }
  for (let round = 0; round < 2; round++) {
    const victims = (await votersOf(client)).slice(round, round + 2);
    await Promise.all(victims.map((name) => pods.kill(name)));
    await settled(pods, client, `killing ${round === 0 ? 'the leader and a voter' : 'two more voters'}`);
  }
  return load.finish();
}

const scenarios = new Map([
  ['statefulset', { manifest: 'statefulset', run: deploys }],
  ['deployment', { manifest: 'deployment', run: deploys }],
  ['fleet', { manifest: 'deployment', run: fleet }],
]);

try {
  for (const name of process.argv.length > 2 ? process.argv.slice(2) : ['statefulset', 'deployment']) {
    const scenario = scenarios.get(name);
    if (scenario === undefined) throw new Error(`unknown scenario '${name}': use ${[...scenarios.keys()].join(', ')}`);
    await Controller.play(scenario.manifest, async (pods) => {
      const client = await pods.connect();
      try {
        console.log(`${name}: ${await scenario.run(pods, client)}`);
      } finally {
        await client.close();
      }
    });
  }
} catch (error) {
  console.error(String(error));
  process.exitCode = 1;
}
