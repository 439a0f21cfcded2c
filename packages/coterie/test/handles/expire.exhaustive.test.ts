// `expire` beside other writes of its key, on every kind of handle. `call-order/` has the generated cases.
import { describe, expect, test } from 'vitest';
import { connect, type CoterieError, type Kv } from '../../src/index.js';
import { patiently, read } from '../monitoring/readings.js';
import { kinds, secret, Site } from './handles.js';

const ttlMs = 3_600_000;

describe.each(kinds)('expire of a %s', (kind) => {
  test.each([100, 100_000])('keeps its order with an update of a value of %i bytes', async (bytes) => {
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    const update = () => kv.update('k', (value) => `${value}+`, { ttlMs: Infinity });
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
    expect(await expires(), 'an expire after one that has waited').toBe(false);
  });
});

describe('expire beside another handle', () => {
  const clientOf = async (site: Site): Promise<Kv> => {
    const urls = Object.values(site.peers);
    return site.keep(await connect({ urls, cluster: { id: 'handles', secret } }));
  };

  test.each([ttlMs, Infinity])('has no conflict on a large value that is unchanged, with ttlMs %d', async (ttlMs) => {
    await using site = await Site.of(1);
    const peer = await site.other(0, { limits: { updateAttempts: 1 } });
    const value = 'x'.repeat(80 * 1024);
    await peer.put('k', value, { ttlMs: 60_000 });
    const handles = [await clientOf(site), peer];
    const calls = Array.from({ length: 200 }, (_, n) => handles[n % 2]!.expire('k', { ttlMs }));
    expect(await Promise.all(calls)).not.toContain(false);
    expect((await peer.get('k'))?.value).toBe(value);
    expect(await peer.ttl('k')).toBeGreaterThan(60_000);
  });

  test.each([9, 10])('that keeps changing a counter needs feature level 10, at level %i', async (level) => {
    await using site = await Site.of(1);
    const peer = await site.other(0, { featureLevelMax: level, limits: { updateAttempts: 2 } });
    await expect.poll(() => peer.status().featureLevel, patiently).toBe(level);
    const client = await clientOf(site);
    let added = 0;
    let isDone = false;
    const count = async (): Promise<void> => {
      for (; !isDone; added++) await client.add('hits', 1);
    };
    await peer.put('hits', '0');
    const counting = Promise.all(Array.from({ length: 16 }, count));
    const failures = new Set<unknown>();
    // The client connects first. After that, whether two attempts in a row meet its writes still depends on timing.
    await expect.poll(() => added, patiently).toBeGreaterThan(16);
    const awaitsConflict = (): boolean => level === 9 && failures.size === 0;
    for (let n = 0; n < (awaitsConflict() ? 1_000 : 30); n++)
      await peer.expire('hits', { ttlMs }).catch((error: unknown) => failures.add((error as CoterieError).code));
    isDone = true;
    await counting;
    expect([...failures]).toEqual(level === 10 ? [] : ['ERR_CONFLICT']);
    expect((await peer.get('hits'))?.value).toBe(String(added));
    expect(await read(peer, 'proposals_total', { result: 'feature_level' })).toBeUndefined();
  });
});
