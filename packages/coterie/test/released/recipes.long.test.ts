import fs from 'node:fs';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { beforeAll, describe, expect, test } from 'vitest';
import * as current from '../../src/index.js';
import { unpack } from '@coterie/test-support/archive';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { holdRecipes, seeRecipes } from './recipe-state.mjs';
import { importRelease, type Build } from './import-release.js';
import { fixture, releasesWithBuilds, releasesWithClients } from './released-build.mjs';

const held = {
  ...{ mutex: false, read: true, write: false, permit: false },
  ...{ leader: 'the first leader', ports: [8080], latch: 1, users: 41 },
};
const secret = 'the secret of this test';
const newPath = temporaryPaths();

async function serve(build: Build, dataDir = ':memory:') {
  const [port] = await freePorts(1);
  const url = `ws://127.0.0.1:${port!}`;
  const cluster = { id: 'released', secret };
  const peer = await build.openPeer({
    ...{ name: 'a', dataDir, listen: { port: port! } },
    cluster: { ...cluster, peers: { a: url } },
  });
  await peer.ready();
  return { peer, client: { urls: [url], cluster } };
}

test.each(releasesWithClients)(
  'the recipe state of a killed client of %s remains until its leases end',
  async (release) => {
    const folder = newPath();
    unpack(fixture(release, 'data.br'), folder);
    const { token, runId } = JSON.parse(fs.readFileSync(path.join(folder, 'recipes.json'), 'utf8'));
    await using peer = (await serve(current, path.join(folder, 'recipes'))).peer;
    const leases = await peer.leases();
    expect(await seeRecipes(current, peer)).toEqual({ ...held, runId });

    for (const { id } of leases) await (await peer.attachLease(id)).revoke();
    const lock = await current.createLocks(peer).mutex('orders/42').acquire({ timeoutMs: 10_000 });
    expect(lock.token).toBeGreaterThan(token);
  },
);

describe.each(releasesWithBuilds)('recipes and remote clients of %s', (release) => {
  const builds = { current, released: current };
  beforeAll(async () => {
    builds.released = await importRelease(release, newPath());
  });

  test.each([
    ['current', 'released', 'current'],
    ['current', 'current', 'released'],
    ['released', 'released', 'current'],
    ['released', 'current', 'released'],
  ] as const)('on a %s member, what a %s client holds is seen by a %s client', async (member, holder, other) => {
    const served = await serve(builds[member]);
    await using peer = served.peer;
    await using first = await builds[holder].connect(served.client);
    await using second = await builds[other].connect(served.client);
    const { runId } = await holdRecipes(builds[holder], first);
    expect(await seeRecipes(builds[other], second)).toEqual({ ...held, runId });
    expect(await builds[member].createCounters(peer).counter('users').get()).toBe(held.users);
  });

  test.each(['current', 'released'] as const)(
    "with a full quota on a %s member, a released client notices an invalidation and its lock's release",
    async (member) => {
      const served = await serve(builds[member]);
      await using peer = served.peer;
      await using old = await builds.released.connect(served.client);
      await using client = await current.connect(served.client);
      let value = 'old';
      const options = { name: 'users', load: () => value };
      const [here, there] = [current.createCache(client, options), builds.released.createCache(old, options)];
      for (const cache of [here, there]) await cache.get('k');
      const lock = await builds.released.createLocks(old).mutex('m').acquire();
      await peer.quotas.set({ bytes: 1 });
      value = 'new';
      await here.invalidate('k');
      await current.createLocks(client).release({ name: 'm', token: lock.token });
      await expect.poll(async () => [await there.get('k'), lock.held], { timeout: 10_000 }).toEqual(['new', false]);
    },
  );
});
