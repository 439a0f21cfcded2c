import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { beforeAll, describe, expect, test } from 'vitest';
import { clientOf, collect, eventually, gatedMember } from '../../../client/test/proxied-cluster.js';
import { importRelease, type Build } from './import-release.js';
import { releasesWithBuilds } from './released-build.mjs';

const newPath = temporaryPaths();

describe.each(releasesWithBuilds)('release %s', (release) => {
  let released: Build;
  beforeAll(async () => {
    released = await importRelease(release, newPath());
  });

  test.each([false, true])('as a member loses no write after a watch (initial: %s)', async (initial) => {
    const a = await gatedMember(undefined, released.openPeer);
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

  test('as a client keeps its watch through a compaction and a lost connection, and iterates', async () => {
    const a = await gatedMember();
    const client = await clientOf([a], released.connect);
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

  test('as a client reads several keys', async () => {
    const client = await clientOf([await gatedMember()], released.connect);
    await Promise.all([client.put('a', '1'), client.put('b', '2')]);
    expect(await client.getMany(['b', 'none', 'a'])).toMatchObject([{ value: '2' }, undefined, { value: '1' }]);
  });

  test('as a lagging member serves watches and weak reads safely', async () => {
    const { openPeer } = released;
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
});
