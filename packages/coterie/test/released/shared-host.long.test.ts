import fs from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import * as current from '../../src/index.js';
import { read } from '../monitoring/readings.js';
import { solo, temporaryFolder } from '../thread/threaded.js';
import { importRelease, type Build } from './import-release.js';
import { fixture, releasesWithBuilds } from './released-build.mjs';

describe.each(releasesWithBuilds)('a peer that is shared with %s', (release) => {
  test.each(['host', 'worker'])('counts the locks of both processes, and survives its %s', async (role) => {
    const folder = temporaryFolder();
    const released = await importRelease(release, folder);
    const { newestFeatureLevel } = JSON.parse(fs.readFileSync(fixture(release, 'manifest.json'), 'utf8'));
    const open = async (build: Build, name: string) => {
      // As in another process.
      Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
      const kv = await build.openSharedPeer({
        ...solo,
        dataDir: path.join(folder, 'data'),
        featureLevelMax: newestFeatureLevel,
      });
      await build.createLocks(kv).mutex(name).acquire();
      return kv;
    };
    await using host = await open(role === 'host' ? released : current, 'host');
    await using worker = await open(role === 'host' ? current : released, 'worker');
    for (const kv of [worker, host]) await expect.poll(() => read(kv, 'lock_waits_total'), { timeout: 20_000 }).toBe(2);

    const newer = role === 'host' ? worker : host;
    const restarted = newer.add('n', 1, { ttlMs: 60_000, restartTtl: true });
    await expect(restarted).rejects.toMatchObject({ code: 'ERR_FEATURE_LEVEL', outcome: 'not-applied' });
    expect(await newer.get('n')).toBeUndefined();

    const [leaving, staying] = role === 'host' ? [host, worker] : [worker, host];
    await leaving.put('k', 'v');
    await leaving.close();
    expect((await staying.get('k'))?.value).toBe('v');
  });
});
