import assert from 'node:assert/strict';
import { rejection, type SuiteTests } from './suite-test.js';

const longMs = 600_000;

export const expiry: SuiteTests = {
  'getMany: returns entries in the order of the keys, also at a past revision': async ({ kv }) => {
    const json = kv.withEncoding<number>({ value: 'json' });
    const { revision } = await json.put('a', 1);
    await json.put('b', 2);
    const values = async (opts = {}) => (await json.getMany(['b', 'none', 'a', 'b'], opts)).map((each) => each?.value);
    assert.deepEqual(await values(), [2, undefined, 1, 2]);
    assert.deepEqual(await values({ revision }), [undefined, undefined, 1, undefined]);
    assert.deepEqual(await kv.getMany([]), []);
    await rejection(kv.getMany('a' as never), 'ERR_INVALID_ARGUMENT');
    await rejection(kv.getMany(['a', '']), 'ERR_INVALID_ARGUMENT');
    await rejection(kv.getMany(Array<string>(10_001).fill('a')), 'ERR_TOO_LARGE');
  },

  'getMany: never sees half of a transaction': async ({ kv }) => {
    const round = async (n: number): Promise<void> => {
      const written = kv.txn({ success: [kv.op.put('a', `${n}`), kv.op.put('b', `${n}`)] });
      const [[a, b]] = await Promise.all([kv.getMany(['a', 'b']), written]);
      assert.equal(a?.value, b?.value);
    };
    for (let n = 0; n < 5; n++) await round(n);
  },

  'ttl: reports the time left of a TTL or a lease': async ({ kv }) => {
    await using lease = await kv.lease({ ttlMs: longMs });
    await Promise.all([kv.put('plain', 'v'), kv.put('own', 'v', { ttlMs: longMs }), kv.put('leased', 'v', { lease })]);
    assert.equal(await kv.ttl('none'), undefined);
    assert.equal(await kv.ttl('plain'), Infinity);
    for (const key of ['own', 'leased']) {
      const ms = (await kv.ttl(key))!;
      assert.ok(ms > longMs / 2 && ms <= longMs + 1, `${key} has ${ms} ms left`);
    }
    await kv.delete('own');
  },

  'add: sets ttlMs on a key that it creates, and reports the time left': async ({ kv }) => {
    const first = await kv.add('n', 1, { ttlMs: longMs });
    assert.deepEqual(first, { ok: true, revision: first.revision, value: 1, remainingMs: longMs });
    await kv.add('plain', 1);
    const adds = ['n', 'plain', 'new'].map((key) => kv.op.add(key, 1, { ttlMs: 4 * longMs }));
    const [again, ...others] = (await kv.txn({ success: adds })).results;
    assert.ok(again!.remainingMs! > longMs / 2 && again!.remainingMs! <= longMs);
    assert.deepEqual(others, [{ value: 2 }, { value: 1, remainingMs: 4 * longMs }]);
    assert.ok((await kv.ttl('n'))! < 2 * longMs && (await kv.ttl('new'))! < 5 * longMs);
    assert.equal(await kv.ttl('plain'), Infinity);
    assert.equal((await kv.add('none', 2, { max: 1, ttlMs: longMs })).ok, false);
    assert.equal(await kv.ttl('none'), undefined);
    for (const ttlMs of [0, 99, 100.5, Infinity]) await rejection(kv.add('n', 1, { ttlMs }), 'ERR_INVALID_ARGUMENT');
  },

  'add: sets ttlMs on a counter that has no expiry and is at or below 0': async ({ kv }) => {
    await kv.add('refunded', -1);
    await kv.add('zero', 0);
    await kv.add('expiring', -1, { ttlMs: 4 * longMs });
    assert.equal((await kv.add('refunded', 3, { ttlMs: longMs })).value, 2);
    await kv.txn({ success: ['zero', 'expiring'].map((key) => kv.op.add(key, 1, { ttlMs: longMs })) });
    assert.ok((await kv.ttl('refunded'))! < 2 * longMs && (await kv.ttl('zero'))! < 2 * longMs);
    assert.ok((await kv.ttl('expiring'))! > 2 * longMs);
  },

  'add: restartTtl replaces any expiry, unless a bound refuses the add': async ({ kv }) => {
    const lease = await kv.lease({ ttlMs: 4 * longMs });
    await kv.put('leased', '5', { lease });
    await kv.put('expiring', '5', { ttlMs: 4 * longMs });
    await kv.put('plain', '5');
    const restart = { ttlMs: longMs, restartTtl: true };
    assert.equal((await kv.add('plain', 1, { ...restart, max: 5 })).ok, false);
    assert.equal(await kv.ttl('plain'), Infinity);
    const added = await kv.add('plain', 1, restart);
    assert.deepEqual(added, { ok: true, revision: added.revision, value: 6, remainingMs: longMs });
    const keys = ['leased', 'expiring', 'new'];
    const { results } = await kv.txn({ success: keys.map((key) => kv.op.add(key, 1, restart)) });
    assert.deepEqual(
      results.map(({ value }) => value),
      [6, 6, 1],
    );
    await lease.revoke();
    for (const key of [...keys, 'plain']) assert.ok((await kv.ttl(key))! < 2 * longMs, key);
    for (const bad of [{ restartTtl: true }, { ttlMs: longMs, restartTtl: 1 as never }])
      await rejection(kv.add('plain', 1, bad), 'ERR_INVALID_ARGUMENT');
  },

  'expire: sets, replaces and removes a TTL, and keeps the stored bytes': async ({ kv }) => {
    const json = kv.withEncoding({ value: 'json' });
    await kv.put('k', 'not JSON');
    assert.equal(await json.expire('k', { ttlMs: 4 * longMs }), true);
    assert.ok((await kv.ttl('k'))! > 2 * longMs);
    const all = await Promise.all(Array.from({ length: 40 }, () => kv.expire('k', { ttlMs: longMs })));
    assert.ok(all.every(Boolean));
    assert.ok((await kv.ttl('k'))! < 2 * longMs);
    assert.equal(await kv.expire('k', { ttlMs: Infinity }), true);
    assert.equal(await kv.ttl('k'), Infinity);
    assert.equal((await kv.get('k'))?.value, 'not JSON');
    for (const opts of [undefined, {}, { ttlMs: 0 }, { ttlMs: 99 }, { ttlMs: 100.5 }, { ttlMs: '1000' }]) {
      await rejection(kv.expire('none', opts as never), 'ERR_INVALID_ARGUMENT');
    }
  },

  'expire: does not undo a concurrent put or delete': async ({ kv }) => {
    assert.equal(await kv.expire('k', { ttlMs: longMs }), false);
    await kv.put('k', 'old');
    await Promise.all([kv.expire('k', { ttlMs: longMs }), kv.put('k', 'new')]);
    assert.equal((await kv.get('k'))?.value, 'new');
    await Promise.all([kv.expire('k', { ttlMs: longMs }), kv.delete('k')]);
    assert.equal(await kv.get('k'), undefined);
  },
};
