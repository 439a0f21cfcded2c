import path from 'node:path';
import { PassThrough } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import * as current from '../../src/index.js';
import { read } from '../monitoring/readings.js';
import { solo, temporaryFolder } from '../thread/threaded.js';
import { installRelease, releasesWithMachines, releasesWithQueues } from './released-build.mjs';

test('a call that a host of 0.4.0 lacks names the required release, and works after the takeover', async () => {
  const folder = temporaryFolder();
  installRelease(releasesWithQueues[0]!, folder);
  const entry = pathToFileURL(path.join(folder, 'node_modules/coterie/dist/index.js')).href;
  const options = { ...solo, dataDir: path.join(folder, 'data') };
  await using host = await ((await import(/* @vite-ignore */ entry)) as typeof current).openSharedPeer(options);
  // As in another process.
  Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
  await using kv = await current.openSharedPeer(options);
  const calls = [
    ...[() => kv.ready(), () => kv.diagnostics(), () => kv.statusChanges().next()],
    ...[() => kv.quotas.list(), () => kv.quotas.set({ bytes: 1e6 }), () => kv.backup(new PassThrough().resume())],
  ];
  for (const call of calls)
    await expect(call()).rejects.toMatchObject({
      code: 'ERR_FEATURE_LEVEL',
      message: expect.stringContaining('0.5.0'),
    });
  expect(await kv.metrics()).toMatchObject({ peer: solo.name });
  await host.close();
  for (const call of calls) await call();
});

test.each(['host', 'worker'])('metrics work beside a %s of 0.5.0', async (role) => {
  const folder = temporaryFolder();
  installRelease(releasesWithMachines[0]!, folder);
  const entry = pathToFileURL(path.join(folder, 'node_modules/coterie/dist/index.js')).href;
  const old = (await import(/* @vite-ignore */ entry)) as typeof current;
  const open = async (build: typeof current, name: string) => {
    Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
    const kv = await build.openSharedPeer({ ...solo, dataDir: path.join(folder, 'data') });
    await build.createLocks(kv).mutex(name).acquire();
    return kv;
  };
  await using host = await open(role === 'host' ? old : current, 'host');
  await using worker = await open(role === 'host' ? current : old, 'worker');
  // Only the host's lock counts.
  expect([await read(host, 'lock_waits_total'), await read(worker, 'lock_waits_total')]).toEqual([1, 1]);
  if (role === 'worker') return;
  // The next host gets the report that the old one has refused.
  await host.close();
  await expect.poll(() => read(worker, 'lock_waits_total'), { timeout: 20_000 }).toBe(1);
});
