import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { clientOf, collect, eventually, gatedMember } from '../../../client/test/proxied-cluster.js';
import { openPeer as openCurrent } from '../../src/index.js';
import type * as current from '../../src/index.js';
import { installRelease, releasesWithClients, releasesWithJoins, releasesWithQueues } from './released-build.mjs';

type Build = typeof current;

let root: string;
const builds = new Map<string, Build>();

beforeAll(async () => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-streams-'));
  for (const release of releasesWithClients) {
    const folder = path.join(root, release);
    installRelease(release, folder);
    const entry = pathToFileURL(path.join(folder, 'node_modules/coterie/dist/index.js')).href;
    builds.set(release, (await import(/* @vite-ignore */ entry)) as Build);
  }
});
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

describe.each(releasesWithClients)('release %s', (release) => {
  test.each([false, true])('as a member loses no write after a watch (initial: %s)', async (initial) => {
    const a = await gatedMember(undefined, builds.get(release)!.openPeer);
    const client = await clientOf([a]);
    for await (const { key } of client.iterate({ prefix: 'k' })) expect.unreachable(key);
    await client.put('k', 'before');
    const undisturbed = collect(client.watch('k', { initial }));
    await eventually(() => expect(undisturbed).toHaveLength(initial ? 2 : 0));
    a.front.answers = false;
    const seen = collect(client.watch('k', { initial }));
    const put = client.put('k', 'own');
    await eventually(async () => expect((await a.peer.get('k'))?.value).toBe('own'));
    a.front.cut();
    a.front.heal();
    await put;
    const expected = [...(initial ? ['before', 'synced'] : []), 'own'];
    await eventually(() => expect([seen, undisturbed]).toEqual([expected, expected]));
  });

  const withoutHistory = test.skipIf(releasesWithQueues.includes(release));
  withoutHistory('as a member is named as too old for history, which works after its upgrade', async () => {
    let open = builds.get(release)!.openPeer;
    const a = await gatedMember(undefined, (options) => open(options));
    const client = await clientOf([a]);
    await client.put('a', '1');
    await client.put('b', '2');
    await client.put('a', '3');
    const message = expect.stringContaining('needs release 0.4.0') as string;
    await expect(client.history('a').next()).rejects.toMatchObject({ code: 'ERR_FEATURE_LEVEL', message });
    expect(await client.getMany(['b', 'none', 'a'])).toMatchObject([{ value: '2' }, undefined, { value: '3' }]);
    await a.peer.close();
    open = openCurrent;
    await a.reopen();
    const events: unknown[] = [];
    for await (const { entry } of client.history('a')) events.push(entry);
    expect(events).toMatchObject([{ value: '3' }, { value: '1' }]);
  });

  test('as a client keeps its watch through a compaction and a lost connection, and iterates', async () => {
    const a = await gatedMember();
    const client = await clientOf([a], builds.get(release)!.connect);
    const seen = collect(client.watch('k', { initial: true }));
    await client.put('k', '1');
    await eventually(() => expect(seen).toContain('1'));
    for (let n = 0; n < 5; n++) await a.peer.put('other', 'v');
    await a.peer.compact((await a.peer.put('other', 'v')).revision);
    await client.get('k');
    await client.get('k');
    a.front.cut();
    a.front.heal();
    await client.put('k', '2');
    await eventually(() => expect(seen).toEqual(['synced', '1', '2']));
    const keys: string[] = [];
    for await (const { key } of client.iterate({ all: true })) keys.push(key);
    expect(keys).toEqual(['k', 'other']);
  });
});

test.each(releasesWithJoins)('a client of %s reads several keys from a member with capabilities', async (release) => {
  const client = await clientOf([await gatedMember()], builds.get(release)!.connect);
  await Promise.all([client.put('a', '1'), client.put('b', '2')]);
  expect(await client.getMany(['b', 'none', 'a'])).toMatchObject([{ value: '2' }, undefined, { value: '1' }]);
});

test.each(releasesWithJoins)('watches and weak reads are safe on a lagging member of %s', async (release) => {
  const { openPeer } = builds.get(release)!;
  const a = await gatedMember(undefined, openPeer);
  const b = await gatedMember(a, openPeer);
  await a.peer.put('k', 'old');
  await b.peer.get('k');
  for (const gate of [a.advertised, b.advertised, b.front]) gate.cut();
  const client = await clientOf([a, b]);
  const watch = client.watch('k');
  await watch.ready;
  const resumed = collect(watch);
  await a.peer.put('k', '1');
  await eventually(() => expect(resumed).toEqual(['1']));
  a.front.cut();
  b.front.heal();
  await eventually(async () => expect((await client.status()).name).toBe('b'));
  const [opened, initial] = [collect(client.watch('k')), collect(client.watch('k', { initial: true }))];
  // This outlasts the member's own timeout.
  const read = client.get('k', { consistency: 'serializable', timeoutMs: 7_000 });
  await expect(read).rejects.toMatchObject({ retryable: true });
  for (const gate of [a.advertised, b.advertised]) gate.heal();
  await client.put('k', '2');
  await eventually(() => expect([resumed, opened, initial]).toEqual([['1', '2'], ['2'], ['1', 'synced', '2']]));
});
