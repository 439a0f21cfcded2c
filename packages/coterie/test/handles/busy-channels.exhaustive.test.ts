import { describe, expect, test } from 'vitest';
import type { Kv } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';
import { kinds, Site } from './handles.js';

const patient = { timeout: 30_000, interval: 5 };
const nothing = () => undefined;
const quiet = { onGap: nothing };

/** Works for a millisecond. */
function spin(): void {
  for (const untilMs = performance.now() + 1; performance.now() < untilMs;);
}

type Message = { value: string };
type Listener = (message: Message) => unknown;

/** A listener can do its work at once or after an `await`, and need not return its promise. */
const styles = {
  sync: (work: Listener) => work,
  async: (work: Listener) => (message: Message) => Promise.resolve(message).then(work),
  detached: (work: Listener) => (message: Message) => void Promise.resolve(message).then(work),
};

/** Resolves once messages of `from` reach `to`, so that no gap of the start can lose a later one. */
async function connected(from: Kv, to: Kv): Promise<void> {
  let heard = '';
  await to.subscribe('probe', ({ value }) => (heard = value), quiet);
  await expect.poll(() => from.publish('probe', 'first').then(() => heard), patient).toBe('first');
  await from.publish('probe', 'last');
  await expect.poll(() => heard, patient).toBe('last');
}

/** Cheap calls just before a burst must not enlarge its slices. */
async function broadcast(kv: Kv): Promise<void> {
  let calls = 0;
  await Promise.all(Array.from({ length: 500 }, () => kv.subscribe('cheap', () => calls++, quiet)));
  await kv.publish('cheap', '');
  await expect.poll(() => calls, patient).toBe(500);
}

describe.each(kinds)('%s', (kind) => {
  test('close() does not wait for a loop that keeps publishing', async () => {
    await using site = await Site.of(1);
    // Longer than the test may take.
    const kv = await site.open(kind, { logger: false, closeTimeoutMs: 600_000 });
    await kv.publish('c', '');
    const publish = async () => {
      for (;;) await kv.publish('c', '');
    };
    const [error] = await Promise.all([publish().catch((reason: unknown) => reason), kv.close()]);
    expect(error).toMatchObject({ code: 'ERR_CLOSED', outcome: 'not-applied' });
  });

  /** Sends a burst. @returns the most calls of `work` in one event-loop iteration */
  async function longestRun(from: string, style: keyof typeof styles, work: () => void): Promise<number> {
    await using site = await Site.of(from === 'itself' ? 1 : 2);
    const other = from === 'itself' ? undefined : await site.other(1);
    const kv = await site.open(kind, { logger: false });
    const publisher = other ?? kv;
    const values: string[] = [];
    const run = { length: 0, longest: 0 };
    const listener = ({ value }: Message) => {
      if (run.length++ === 0) setImmediate(() => (run.length = 0));
      run.longest = Math.max(run.longest, run.length);
      values.push(value);
      work();
    };
    await kv.subscribe('c', styles[style](listener), quiet);
    await connected(publisher, kv);
    if (from === 'itself') await broadcast(kv);
    const sent = Array.from({ length: work === spin ? 300 : 3_000 }, (_, n) => String(n));
    await Promise.all(sent.map((value) => publisher.publish('c', value)));
    await expect.poll(() => values, patient).toEqual(sent);
    return run.longest;
  }

  describe.each(kind === 'store' ? ['itself'] : ['itself', 'another member'])('a burst from %s', (from) => {
    test.each(['sync', 'async', 'detached'] as const)(
      'reaches a slow %s listener over many event-loop iterations',
      async (style) => {
        // A slower machine fits fewer into an iteration.
        expect(await longestRun(from, style, spin)).toBeLessThan(40);
      },
    );

    test('reaches a fast async listener in larger slices', async () => {
      // A member whose iterations are long would otherwise fall behind, and hold up its publishers.
      expect(await longestRun(from, 'async', nothing)).toBeGreaterThan(40);
    });
  });
});

test.each(['peer', 'thread'] as const)('leave() of a %s sends what was published', async (kind) => {
  await using site = await Site.of(2);
  const other = await site.other(1);
  const kv = await site.open(kind, { logger: false, closeTimeoutMs: 40_000 });
  await kv.ready();
  let heard = 0;
  const slowListener = () => {
    heard++;
    spin();
  };
  await other.subscribe('c', slowListener, quiet);
  await connected(kv, other);
  await Promise.all(Array.from({ length: 2_000 }, () => kv.publish('c', 'x'.repeat(100))));
  await kv.leave();
  expect(heard).toBe(2_000);
});

test("a member recovers from a partition although its channel names exceed the send queue's limit", async () => {
  await using cluster = await createTestCluster({ size: 2 });
  const [a, b] = cluster.peers;
  const seen: string[] = [];
  await a.subscribe('c', ({ value }) => seen.push(value), quiet);
  await Promise.all(Array.from({ length: 8_400 }, (_, n) => a.subscribe(String(n).padEnd(4090, 'x'), nothing, quiet)));
  cluster.isolate('b');
  await cluster.advance(7_000);
  cluster.heal();
  await cluster.advance(3_000);
  await b!.publish('c', 'after');
  await cluster.advance(100);
  expect(seen).toEqual(['after']);
}, 30_000);

test.each(['channels', 'lease'])('close() revokes leases despite a backlog, with %s used first', async (first) => {
  await using site = await Site.of(1);
  const kv = await site.open('client', { logger: false });
  const steps = [
    () => kv.publish('c', ''),
    async () => kv.put('k', 'v', { lease: await kv.lease({ ttlMs: 600_000 }) }),
  ];
  for (const step of first === 'lease' ? steps.toReversed() : steps) await step();
  // It has more work than the close has time.
  await site.server!.subscribe('c', spin, quiet);
  const published = Array.from({ length: 20_000 }, () => kv.publish('c', '', { timeoutMs: Infinity }).catch(nothing));
  await Promise.all([kv.close(), ...published]);
  expect(await site.server!.get('k')).toBeUndefined();
});

test('close() grants no more leases while it waits for a backlog, because it has revoked the others', async () => {
  await using site = await Site.of(1);
  const kv = await site.open('peer', { logger: false, closeTimeoutMs: 120_000 });
  await kv.lease({ ttlMs: 600_000 });
  await kv.subscribe('c', spin, quiet);
  let unsent = 2_000;
  const publish = () => kv.publish('c', '', { timeoutMs: Infinity }).then(() => unsent--);
  const closed = Promise.all([...Array.from({ length: unsent }, publish), kv.close()]);
  const grantAll = async () => {
    for (;;) await kv.lease({ ttlMs: 600_000 });
  };
  await expect(grantAll()).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  expect(unsent).toBeGreaterThan(0);
  await closed;
});

test('close() of a client with a lease and an unsent message ends in an outage', async () => {
  await using site = await Site.of(1);
  const kv = await site.open('client', { logger: false });
  await kv.lease({ ttlMs: 600_000 });
  await site.server!.close();
  const published = kv.publish('c', '', { timeoutMs: Infinity }).catch((error: unknown) => error);
  await kv.close();
  expect(await published).toMatchObject({ code: 'ERR_CLOSED', outcome: 'not-applied' });
}, 30_000);

test('a closing member waits for a client that is still replying', async () => {
  await using site = await Site.of(1);
  const kv = await site.open('client', { logger: false, closeTimeoutMs: 120_000 });
  let heard = 0;
  const reply = () => {
    for (let ms = 0; ms < 5; ms++) spin();
    heard++;
    void kv.publish('replies', '').catch(nothing);
  };
  await kv.subscribe('c', reply, quiet);
  await Promise.all(Array.from({ length: 400 }, () => site.server!.publish('c', '')));
  await site.server!.close();
  expect(heard).toBe(400);
});
