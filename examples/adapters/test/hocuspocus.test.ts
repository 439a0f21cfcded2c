import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { HocuspocusProvider } from '@hocuspocus/provider';
import { eventually, startCluster, timeout, type Member } from './cluster.js';
import type { Calls } from './hocuspocus-process.js';

async function openEditor(t: TestContext, server: Member<Calls>, name: string) {
  const provider = new HocuspocusProvider({ url: await server.call.url(), name });
  t.after(() => provider.destroy());
  await eventually(() => assert.ok(provider.synced));
  const text = provider.document.getText();
  return {
    type: (more: string) => text.insert(text.length, more),
    shows: (expected: string) => eventually(() => assert.equal(text.toJSON(), expected)),
    close: () => provider.destroy(),
  };
}

await test('Hocuspocus on three members', { timeout }, async (t) => {
  const { folder, members } = await startCluster<Calls>(t, new URL('hocuspocus-process.js', import.meta.url));
  const [leader, b, c] = members;
  const isStored = (name: string, text: string) =>
    eventually(() => assert.equal(fs.readFileSync(path.join(folder, name), 'utf8'), text));
  const triesToStore = (server: Member<Calls>, name: string) =>
    eventually(async () => assert.ok((await server.call.attempts()).includes(name)));

  await t.test('shares edits between servers, and stores them', async (t) => {
    const first = await openEditor(t, leader, 'shared');
    first.type('one');
    const second = await openEditor(t, b, 'shared');
    await second.shows('one');
    second.type(' two');
    await first.shows('one two');
    await (await openEditor(t, c, 'shared')).shows('one two');
    await isStored('shared', 'one two');
  });

  for (const [where, next] of [
    ['the same server', b],
    ['another server', c],
  ] as const) {
    await t.test(`stores the last edit on ${where} after a failed database write`, async (t) => {
      const name = `failed-${next.name}`;
      const first = await openEditor(t, b, name);
      const second = await openEditor(t, next, name);
      await b.call.setDatabase('fails');
      first.type('one');
      await triesToStore(b, name);
      await b.call.setDatabase('works');
      await second.shows('one');
      second.type(' two');
      await first.shows('one two');
      first.close();
      second.close();
      await isStored(name, 'one two');
    });
  }

  await t.test('recovers lost edits, and stores them, when the leader is killed with the lock', async (t) => {
    const first = await openEditor(t, leader, 'killed');
    const second = await openEditor(t, b, 'killed');
    const third = await openEditor(t, c, 'killed');
    await leader.call.setLockTimeout(timeout);
    await leader.call.setDatabase('hangs');
    first.type('one');
    await Promise.all([triesToStore(leader, 'killed'), second.shows('one'), third.shows('one')]);

    await b.call.loseMessages(true);
    second.type(' two');
    await eventually(async () => assert.equal(await b.call.text('killed'), 'one two'));
    await b.call.loseMessages(false);
    await leader.kill();
    await third.shows('one two');
    await isStored('killed', 'one two');
  });
});
