import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, startCluster, timeout, type Member } from './cluster.js';
import type { Calls } from './moleculer-process.js';

async function assertBalanced(caller: Member<Calls>, members: Member<Calls>[]): Promise<void> {
  const nodes = await Promise.all(Array.from({ length: 12 }, () => caller.call.action('shop.node')));
  assert.deepEqual(new Set(nodes), new Set(members.map(({ name }) => name)));
}

await test('Moleculer on three members', { timeout }, async (t) => {
  const { members } = await startCluster<Calls>(t, new URL('moleculer-process.js', import.meta.url));
  const [leader, b, c] = members;

  await t.test('balances calls, and broadcasts events', async () => {
    for (const member of members) await eventually(() => assertBalanced(member, members));
    await b.call.broadcast('chair');
    for (const { call } of members)
      await eventually(async () => assert.deepEqual(await call.events(), [{ item: 'chair' }]));
  });

  await t.test('runs a cached action once for all brokers', async () => {
    const prices = await Promise.all(members.map(({ name, call }) => call.action('shop.price', { id: 'chair' }, name)));
    assert.equal(new Set(prices).size, 1);
  });

  await t.test('survives a result that is too large for the cache', async () => {
    assert.equal((await b.call.action('shop.large', {}, c.name)).length, 2 ** 21);
    assert.deepEqual(await c.call.keys(), ['shop.price:"chair"']);
  });

  await t.test('expires and cleans entries, even one that is still being written', async () => {
    await Promise.all([b.call.set('brief', 1), b.call.set('users.1.name'), b.call.set('users.1-name')]);
    const { data, ttl } = await c.call.getWithTTL('users.1.name');
    assert.deepEqual(data, { key: 'users.1.name' });
    assert.ok(ttl! > 400 && ttl! <= 601);
    await b.call.setAndClean('users.2.name', 'users.**.name');
    await eventually(async () => assert.deepEqual(await c.call.keys(), ['shop.price:"chair"', 'users.1-name']));
  });

  await t.test('caches a call whose parameters are longer than a key', async () => {
    for (const id of ['x'.repeat(10_000), '😀'.repeat(150), `x${'😀'.repeat(150)}`])
      assert.equal(await b.call.action('shop.price', { id }), await c.call.action('shop.price', { id }));
  });

  await t.test('releases a lock after its duration', async () => {
    await b.call.forgetLock('long', timeout);
    await assert.rejects(c.call.tryLock('long'), /is locked/);
    await b.call.forgetLock('short', 200);
    await eventually(() => c.call.tryLock('short'));
  });

  await t.test('keeps its calls and its cache when the leader is killed', async () => {
    const price = await b.call.action('shop.price', { id: 'chair' });
    await leader.kill();
    await assertBalanced(b, [b, c]);
    assert.equal(await c.call.action('shop.price', { id: 'chair' }, c.name), price);
  });

  await t.test('removes a broker that stops', async () => {
    await c.call.stop();
    await eventually(() => assertBalanced(b, [b]));
  });
});
