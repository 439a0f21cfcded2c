// `expire` beside `update`, on every kind of handle. Both read before they write, and programs rely on their order.
import { describe, expect, test } from 'vitest';
import { kinds, Site } from './handles.js';

const ttlMs = 3_600_000;

describe.each(kinds)('expire of a %s', (kind) => {
  test.each([100, 100_000])('keeps its order with an update of a value of %i bytes', async (bytes) => {
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    const update = () => kv.update('k', (value) => `${value}+`);
    const expires = async () => Number.isFinite(await kv.ttl('k'));
    await kv.put('k', 'x'.repeat(bytes));

    await Promise.all([update(), kv.expire('k', { ttlMs })]);
    expect(await expires(), 'an expire after an update').toBe(true);

    await Promise.all([kv.expire('k', { ttlMs }), update()]);
    expect(await expires(), 'an update after an expire').toBe(false);

    const updated = update();
    const expired = kv.expire('k', { ttlMs });
    await updated;
    await Promise.all([expired, kv.expire('k', { ttlMs: Infinity })]);
    expect(await expires(), 'an expire after one that had to start over').toBe(false);
  });

  test('does not wait for a batch of updates of its key', async () => {
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    await kv.put('k', '0');
    let updated = 0;
    const update = () => kv.update('k', () => '1', { lease: 'keep' }).then(() => updated++);
    const batch = Promise.all(Array.from({ length: 100 }, update));
    expect([await kv.expire('k', { ttlMs }), updated < 50]).toEqual([true, true]);
    await batch;
  });
});
