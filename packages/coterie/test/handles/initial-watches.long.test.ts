import { setTimeout as sleep } from 'node:timers/promises';
import { clockOf, follow } from '@coterie/recipes/runtime';
import { describe, expect, test } from 'vitest';
import type { Kv, WatchOptions } from '../../src/index.js';
import { kinds, Site } from './handles.js';

const patient = { timeout: 60_000 };

/** Collects the events of an `initial` watch, and its `synced`. */
function collect(kv: Kv, prefix: string, opts: WatchOptions = {}): string[] {
  const seen: string[] = [];
  const read = async (): Promise<void> => {
    for await (const { kind, events } of kv.watch({ prefix }, { initial: true, ...opts })) {
      if (kind === 'synced') seen.push(kind);
      for (const { type, entry } of events) seen.push(`${kind} ${type} ${entry.key.slice(prefix.length)}`);
    }
  };
  read().catch((error: unknown) => seen.push(String(error)));
  return seen;
}

describe.concurrent.each(kinds.filter((kind) => kind !== 'store'))('a %s whose member is behind', (kind) => {
  test('has a current initial state, and its own later writes arrive as changes', async ({ expect }) => {
    await using site = await Site.of(3);
    const [behind, b, c] = await Promise.all([site.other(0), site.other(1), site.other(2)]);
    await behind.ready();
    for (const key of ['keys/kept', 'keys/revoked']) await behind.put(key, 'valid');
    await behind.close();
    await b.delete('keys/revoked', { timeoutMs: 60_000 });
    await Promise.all([b.close(), c.close()]);

    const kv = await site.open(kind, { logger: false });
    const stale = collect(kv, 'keys/', { consistency: 'serializable' });
    await expect.poll(() => stale, patient).toEqual(['initial put kept', 'initial put revoked', 'synced']);
    const current = [collect(kv, 'keys/'), collect(kv.namespace('keys/'), 'k'), collect(kv, 'keys/r')];
    await sleep(300);
    expect(current).toEqual([[], [], []]);
    const own = kv.put('keys/own', 'valid', { timeoutMs: 120_000 });
    const withoutWrite = collect(kv, 'keys/r');

    await Promise.all([site.other(1), site.other(2), own]);
    const expected = [
      ['initial put kept', 'synced', 'change put own'],
      ['initial put ept', 'synced'],
      ['synced'],
      ['synced'],
    ];
    await expect.poll(() => [...current, withoutWrite], patient).toEqual(expected);
  }, 180_000);
});

test('recipes follow their keys without a quorum', async () => {
  await using site = await Site.of(2);
  const [peer, other] = await Promise.all([site.other(0), site.other(1)]);
  await peer.put('k', 'v', { timeoutMs: 60_000 });
  await other.close();
  const loop = { clock: clockOf(peer), logger: undefined, signal: new AbortController().signal, what: 'a test' };
  const changes = follow(peer, () => ['k'], loop);
  expect((await changes.next()).value).toMatchObject({ isWhole: true, events: [{ entry: { value: 'v' } }] });
  await changes.return(undefined);
});
