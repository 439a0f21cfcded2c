import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import * as current from '../../src/index.js';
import { secret, Site } from '../handles/handles.js';
import { installRelease, lastReleaseWithoutChannels } from './released-build.mjs';

const patient = { timeout: 30_000 };
const nothing = () => undefined;
const tooOld = { code: 'ERR_FEATURE_LEVEL', message: expect.stringContaining('0.9.0') };

async function oldBuild({ dir }: Site): Promise<typeof current> {
  installRelease(lastReleaseWithoutChannels, dir);
  const entry = pathToFileURL(path.join(dir, 'node_modules/coterie/dist/index.js')).href;
  return (await import(/* @vite-ignore */ entry)) as typeof current;
}

test("channel calls fail clearly after a member's downgrade, and subscriptions resume after its upgrade", async () => {
  await using site = await Site.of(1);
  const old = await oldBuild(site);
  const options = site.options(0, { logger: false });
  const access = { urls: Object.values(site.peers), cluster: { id: 'handles', secret }, logger: false } as const;
  const upgraded = await site.other(0);
  await using client = await current.connect(access);
  const seen: unknown[] = [];
  await client.subscribe('c', ({ value }) => seen.push(value), { onGap: ({ resumed }) => seen.push(resumed) });
  await using oldClient = await old.connect(access);
  await oldClient.put('k', 'beside channels');
  await upgraded.close();

  const rolledBack = site.keep(await old.openPeer(options));
  expect((await client.get('k'))?.value).toBe('beside channels');
  await expect(client.publish('c', '')).rejects.toMatchObject({ ...tooOld, outcome: 'not-applied' });
  await expect(client.subscribe('d', nothing)).rejects.toMatchObject(tooOld);
  await expect(client.subscribers('c')).rejects.toMatchObject(tooOld);
  await rolledBack.close();

  const again = await site.other(0);
  await expect.poll(() => seen, patient).toEqual([false, true]);
  await again.publish('c', 'back');
  await expect.poll(() => seen, patient).toEqual([false, true, 'back']);
});

test("publish fails clearly under a shared peer's old host, and works after the takeover", async () => {
  await using site = await Site.of(1);
  const options = site.options(0, { logger: false });
  await using host = await (await oldBuild(site)).openSharedPeer(options);
  // As in another process.
  Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
  await using kv = await current.openSharedPeer(options);
  await expect(kv.publish('c', '')).rejects.toMatchObject(tooOld);
  await host.close();
  await kv.put('k', 'v');
  await kv.publish('c', '');
});

test('an old learner causes one gap, and neither learner reports a problem', async () => {
  await using site = await Site.of(3);
  const [first] = Object.entries(site.peers);
  const voter = await site.other(0, { cluster: { peers: Object.fromEntries([first!]) } });
  const joining = { learner: true, logger: false, cluster: { peers: undefined, join: [first![1]] } };
  const learners = [
    await site.other(1, joining),
    site.keep(await (await oldBuild(site)).openPeer(site.options(2, joining))),
  ];
  await Promise.all(learners.map((learner) => learner.ready()));
  const members = [voter, ...learners];
  const states = () =>
    members.map((member) => member.status()).map(({ members }) => members.map(({ healthy }) => healthy));
  await expect.poll(states, patient).toEqual(members.map(() => [true, true, true]));
  const problems = () => learners.map((learner) => learner.status().problems);
  // A join that came before the feature level rose was refused at first, which stays listed for a few seconds.
  await expect.poll(problems, patient).toEqual([undefined, undefined]);

  const seen: unknown[] = [];
  await learners[0]!.subscribe('c', ({ value }) => seen.push(value), { onGap: ({ resumed }) => seen.push(resumed) });
  // Longer than the grace period of a new link.
  for (const timer = AbortSignal.timeout(6_000); !timer.aborted;) {
    await learners[1]!.add('n', 1);
    expect(problems()).toEqual([undefined, undefined]);
  }
  await voter.publish('c', 'm');
  await expect.poll(() => seen.at(-1), patient).toBe('m');
  expect([seen, states()]).toEqual([[false, 'm'], members.map(() => [true, true, true])]);
});
