import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { connect, type Client } from '../src/index.js';
import { clientOf, collect, eventually, gatedMember, type GatedMember } from './proxied-cluster.js';

/** A voter and a learner that has `k` = `old` and then hears nothing more. The client is connected to the voter. */
async function withLaggingLearner(): Promise<{ a: GatedMember; b: GatedMember; client: Client }> {
  const a = await gatedMember();
  const b = await gatedMember(a);
  await a.peer.put('k', 'old');
  await b.peer.get('k');
  for (const gate of [a.advertised, b.advertised, b.front]) gate.cut();
  const client = await clientOf([a, b]);
  return { a, b, client };
}

function moveClient(from: GatedMember, to: GatedMember): void {
  from.front.cut();
  to.front.heal();
}

describe('a watch starts when it is called', () => {
  it.each([false, true])('although its answer is lost (initial: %s)', async (initial) => {
    const a = await gatedMember();
    const client = await clientOf([a]);
    await client.put('k', 'before');
    a.front.answers = false;
    const seen = collect(client.watch('k', { initial }));
    const put = client.put('k', 'own');
    await eventually(async () => expect((await a.peer.get('k'))?.value).toBe('own'));
    a.front.cut();
    a.front.heal();
    await put;
    await client.put('k', 'last');
    await eventually(() => expect(seen).toContain('last'));
    expect(seen).toEqual([...(initial ? ['before', 'synced'] : []), 'own', 'last']);
  });

  it.each([0, 30])('during an outage, without the changes from long before (dials take %i ms)', async (delayMs) => {
    const a = await gatedMember();
    const client = await clientOf([a]);
    await client.get('k');
    await a.peer.put('k', 'long before');
    await sleep(3_000);
    a.advertised.delayMs = 10 * delayMs;
    a.front.delayMs = delayMs;
    a.advertised.cut();
    a.front.cut();
    await sleep(50);
    const seen = collect(client.watch('k'));
    // Until it has had to dial all addresses again since the call, a client cannot tell this from a normal connect.
    await eventually(() => expect(a.advertised.refused).toBeGreaterThan(0));
    const { refused } = a.front;
    await eventually(() => expect(a.front.refused).toBeGreaterThan(refused + 1));
    await a.peer.put('k', 'meanwhile');
    a.front.heal();
    await client.put('k', 'last');
    await eventually(() => expect(seen).toContain('last'));
    expect(seen).toEqual(['meanwhile', 'last']);
  });

  it('straight after `connect`, before any member has reported its revision', async () => {
    const a = await gatedMember();
    for (let n = 0; n < 100; n++) {
      const client = await clientOf([a]);
      a.front.answers = false;
      const seen = collect(client.watch('k'));
      const put = client.put('k', 'own');
      await sleep(20);
      a.front.cut();
      a.front.heal();
      await put;
      await client.put('k', 'last');
      await eventually(() => expect(seen).toContain('last'));
      expect(seen).toEqual(['own', 'last']);
      await client.close();
    }
  });

  it('on an idle client whose first address is dead', async () => {
    const a = await gatedMember();
    const client = await clientOf([a], (options) => connect({ ...options, idleTimeoutMs: 100 }));
    await client.get('k');
    await sleep(400);
    a.front.cut();
    await a.peer.put('k', 'before');
    await a.peer.compact((await a.peer.put('k', 'before')).revision);
    // The learned address answers, but later than the dead one refuses.
    a.advertised.delayMs = 300;
    const watch = client.watch('k');
    const seen = collect(watch);
    await watch.ready;
    await a.peer.put('k', 'after');
    await eventually(() => expect(seen).not.toEqual([]));
    expect(seen).toEqual(['after']);
  });

  it('or with a later initial state, if that revision is compacted during an outage', async () => {
    const a = await gatedMember();
    const client = await clientOf([a]);
    await client.put('k', 'old');
    for (const gate of [a.advertised, a.front]) gate.cut();
    for (const value of ['1', '2']) await a.peer.compact((await a.peer.put('k', value)).revision);
    const seen = collect(client.watch('k', { initial: true }));
    const put = client.put('other', 'own');
    await eventually(() => expect(a.front.refused).toBeGreaterThan(1));
    a.front.heal();
    await put;
    await eventually(() => expect(seen).not.toEqual([]));
    await eventually(() => expect(seen).toEqual(['2', 'synced']));
  });

  it('on a member that is behind the client and has no leader', async () => {
    const { a, b, client } = await withLaggingLearner();
    const { revision } = await client.put('k', 'seen');
    moveClient(a, b);
    await eventually(async () => expect((await client.status()).name).toBe('b'));
    const watch = client.watch('k');
    const seen = collect(watch);
    await a.peer.put('k', 'new');
    expect(await Promise.race([watch.ready, sleep(4_000)])).toEqual({ revision });
    for (const gate of [a.advertised, b.advertised]) gate.heal();
    await eventually(() => expect(seen).toEqual(['new']));
  });
});

describe('without a quorum', () => {
  it('watches outlive every timeout on a member that is behind', async () => {
    const { a, b, client } = await withLaggingLearner();
    const seen = collect(client.watch('k'));
    await client.put('k', '1');
    await eventually(() => expect(seen).toEqual(['1']));
    moveClient(a, b);
    const initial = collect(client.watch('k', { initial: true, consistency: 'serializable' }));
    const current = collect(client.watch('k', { initial: true }));
    await sleep(12_000);
    expect(current).toEqual([]);
    for (const gate of [a.advertised, b.advertised]) gate.heal();
    await eventually(() => expect(current).toEqual(['1', 'synced']));
    await a.peer.put('k', '2');
    await eventually(() => expect(seen).toEqual(['1', '2']));
    await eventually(() => expect(initial).toEqual(['1', 'synced', '2']));
  });

  it('a serializable watch delivers its initial state, as on a peer', async () => {
    const { a, b, client } = await withLaggingLearner();
    moveClient(a, b);
    const seen = collect(client.watch('k', { initial: true, consistency: 'serializable' }));
    await eventually(() => expect(seen).toEqual(['old', 'synced']));
  });

  it('an initial state and an iteration continue on another member', async () => {
    const a = await gatedMember();
    const b = await gatedMember(a);
    const keys = Array.from({ length: 400 }, (_, n) => `${'xyz'[n % 3]!}/${1000 + n}`).sort();
    await Promise.all(keys.map((key) => a.peer.put(key, key.padEnd(10_000))));
    await b.peer.get('k');
    for (const gate of [a.advertised, b.advertised, b.front]) gate.cut();
    const client = await clientOf([a, b]);
    const watch = client.watch({ anyOf: [{ prefix: 'z/' }, { prefix: 'x/' }, { prefix: 'y/' }] }, { initial: true });
    await watch.ready;
    const iterated: string[] = [];
    for await (const { key } of client.iterate({ all: true })) if (iterated.push(key) === 1) moveClient(a, b);
    expect(iterated).toEqual(keys);
    const seen = collect(watch);
    await eventually(() => expect(seen).toContain('synced'));
    expect(seen.map((value) => value.trim())).toEqual([...keys, 'synced']);
  });
});

it('an iteration continues elsewhere when its member closes', async () => {
  const { a, b, client } = await withLaggingLearner();
  for (const gate of [a.advertised, b.advertised]) gate.heal();
  await Promise.all(Array.from({ length: 300 }, (_, n) => a.peer.put(`many/${n}`, 'v'.repeat(10_000))));
  await b.peer.get('k');
  b.front.heal();
  let count = 0;
  let closed: Promise<void> | undefined;
  for await (const { key } of client.iterate({ prefix: 'many/' })) {
    closed ??= a.peer.close();
    if (key.startsWith('many/')) count++;
  }
  await closed;
  expect(count).toBe(300);
});

it('hundreds of watches and reads wait out a rebuilding member, and leave it for any other', async () => {
  const { a, b, client } = await withLaggingLearner();
  await b.peer.close();
  fs.writeFileSync(path.join(b.dataDir, 'REBUILD'), JSON.stringify({ reason: 'a test', checkpoint: 0, differs: true }));
  await b.reopen();
  expect(b.peer.status().state).toBe('rebuilding');
  const watches = Array.from({ length: 300 }, () => client.watch('k'));
  await Promise.all(watches.map(({ ready }) => ready));
  const seen = watches.map(collect);
  moveClient(a, b);
  await eventually(async () => expect((await client.status()).state).toBe('rebuilding'));
  const reads = Promise.allSettled(watches.map(() => client.get('other')));
  await sleep(1_500);
  await a.peer.put('k', 'new');
  a.front.heal();
  await eventually(() => expect(seen.flat()).toHaveLength(300));
  expect(new Set(seen.flat())).toEqual(new Set(['new']));
  expect((await reads).filter(({ status }) => status === 'rejected')).toEqual([]);
});

describe('a compaction and a lost connection do not end an up-to-date watch', () => {
  it.each(['waits', 'is busy'])('whose consumer %s', async (consumer) => {
    const a = await gatedMember();
    const client = await clientOf([a]);
    const watch = client.watch('k');
    await watch.ready;
    const early = consumer === 'waits' ? collect(watch) : undefined;
    await client.put('k', '1');
    for (let n = 0; n < 5; n++) await a.peer.put('other', 'v');
    await a.peer.compact((await a.peer.put('other', 'v')).revision);
    // Two round trips, so that the progress has arrived.
    await client.get('k');
    await client.get('k');
    a.front.cut();
    a.front.heal();
    await client.put('k', '2');
    const seen = early ?? collect(watch);
    await eventually(() => expect(seen).toHaveLength(2));
    expect(seen).toEqual(['1', '2']);
  });

  it('that is disconnected during the compaction', async () => {
    const a = await gatedMember();
    const client = await clientOf([a]);
    const watch = client.watch('k', { progress: true });
    await watch.ready;
    const seen = collect(watch);
    await a.peer.put('other', 'v');
    const { revision } = await a.peer.put('other', 'v');
    await eventually(() => expect(watch.revision).toBe(revision));
    for (const gate of [a.advertised, a.front]) gate.cut();
    await a.peer.compact(revision);
    a.front.heal();
    await client.put('k', '1');
    await eventually(() => expect(seen).toEqual(['1']));
  });
});

describe('a weak read on a lagging member never returns data older than', () => {
  const ways: Record<string, (client: Client, a: GatedMember) => Promise<unknown>> = {
    'a change': async (client, a) => {
      const watch = client.watch('k');
      await watch.ready;
      await a.peer.put('k', 'new');
      return watch.next();
    },
    'an initial state': async (client, a) => {
      await a.peer.put('k', 'new');
      return client.watch('k', { initial: true }).next();
    },
    'an iteration': async (client, a) => {
      await a.peer.put('k', 'new');
      for await (const entry of client.iterate({ prefix: 'k' })) expect(entry.value).toBe('new');
    },
    'an empty iteration': async (client, a) => {
      await a.peer.delete('k');
      for await (const entry of client.iterate({ prefix: 'k' })) expect.unreachable(entry.key);
    },
    'a refused write': async (client, a) => {
      await a.peer.put('k', 'new');
      await expect(client.add('k', 1)).rejects.toMatchObject({ outcome: 'not-applied' });
    },
    'a list of leases': async (client, a) => {
      const lease = await a.peer.lease({ ttlMs: 60_000 });
      await a.peer.put('k', 'new', { lease });
      expect(await client.leases()).toHaveLength(1);
    },
  };

  it('the requested revision, if the client has already seen it', async () => {
    const { a, b, client } = await withLaggingLearner();
    const { revision } = await client.put('k', 'new');
    moveClient(a, b);
    await eventually(async () => expect((await client.status()).name).toBe('b'));
    const read = client.get('k', { consistency: 'serializable', revision });
    await Promise.race([read, sleep(200)]);
    for (const gate of [a.advertised, b.advertised]) gate.heal();
    expect(await read).toMatchObject({ value: 'new' });
  });

  it.each(Object.keys(ways))('%s', async (way) => {
    const { a, b, client } = await withLaggingLearner();
    await ways[way]!(client, a);
    moveClient(a, b);
    await eventually(async () => expect((await client.status()).name).toBe('b'));
    const read = client.get('k', { consistency: 'serializable' });
    await Promise.race([read, sleep(200)]);
    for (const gate of [a.advertised, b.advertised]) gate.heal();
    expect(await read).toEqual(await a.peer.get('k'));
  });
});

it('a client with the most watches allowed can still write', async () => {
  const client = await clientOf([await gatedMember()]);
  // The garbage collector closes a watch that nothing refers to.
  const watches: { close(): Promise<void> }[] = [];
  const opened = Array.from({ length: 16_384 }, async (_, n) => {
    const watch = client.watch(`k${n}`);
    watches.push(watch);
    await watch.ready;
  });
  const refused = (await Promise.allSettled(opened)).filter(({ status }) => status === 'rejected');
  expect(refused[0]).toMatchObject({ reason: { code: 'ERR_OVERLOADED' } });
  await client.put('k', 'v', { timeoutMs: 5_000 });
  await Promise.all(watches.map((watch) => watch.close()));
}, 120_000);

it('a large change for many watches is sent gradually, so other answers pass it', async () => {
  const a = await gatedMember();
  a.advertised.cut();
  const client = await clientOf([a], (options) => connect({ ...options, keepAliveMs: 10_000 }));
  const watches = Array.from({ length: 150 }, () => client.withEncoding({ value: 'bytes' }).watch('k'));
  await Promise.all(watches.map(({ ready }) => ready));
  const all = watches.map((watch) => watch.next());
  await client.get('other');
  await a.front.congest(async () => {
    await a.peer.put('k', 'v'.repeat(1_000_000));
    for (let turn = 0; turn < 300; turn++) await sleep(1);
  });
  await client.get('other', { consistency: 'serializable' });
  expect(a.front.answerBytes).toBeLessThan(100_000_000);
  await Promise.all(all);
}, 120_000);

describe('calls that get no answer', () => {
  const outcome = (call: Promise<unknown>): Promise<unknown> =>
    Promise.race([call.catch((error: unknown) => (error as { code: string }).code), sleep(4_000, 'pending')]);

  it('`leases` ends by its timeout or signal', async () => {
    const a = await gatedMember();
    const client = await clientOf([a]);
    for (const gate of [a.advertised, a.front]) gate.cut();
    const calls = [client.leases({ timeoutMs: 200 }), client.leases({ signal: AbortSignal.timeout(200) })];
    expect(await Promise.all(calls.map(outcome))).not.toContain('pending');
  });

  it('writes behind a full window all end in about one timeout, and name the outage', async () => {
    const a = await gatedMember();
    const client = await clientOf([a], (options) => connect({ ...options, requestTimeoutMs: 1_000 }));
    await client.put('k', 'v');
    for (const gate of [a.advertised, a.front]) gate.cut();
    await sleep(100);
    const puts = ['v'.repeat(300_000), 'v'].map((value) => client.put('k', value));
    expect(await Promise.all([client.put('k', 'v', { timeoutMs: 100 }), ...puts].map(outcome))).toEqual(
      Array(3).fill('ERR_NO_LEADER'),
    );
  });

  it("an iteration and `leases` wait for as long as the client's timeout allows", async () => {
    const { a, b } = await withLaggingLearner();
    a.front.cut();
    b.front.heal();
    const client = await clientOf([b], (options) => connect({ ...options, requestTimeoutMs: 30_000 }));
    const calls = Promise.all([client.iterate({ all: true }).next(), client.leases()]);
    await Promise.race([calls, sleep(6_000)]);
    for (const gate of [a.advertised, b.advertised]) gate.heal();
    expect(await calls).toMatchObject([{ value: { key: 'k' } }, []]);
  });

  it("the start of an iteration ends by the client's timeout", async () => {
    const { a, b } = await withLaggingLearner();
    a.front.cut();
    b.front.heal();
    await eventually(() => expect(b.peer.status().leader).toBeUndefined());
    const client = await clientOf([b], (options) => connect({ ...options, requestTimeoutMs: 300 }));
    expect(await outcome(client.iterate({ all: true }).next())).toBe('ERR_NO_LEADER');
  });
});

it.each([
  ['the revision is lower', 0],
  ['others have written past the revision', 30],
])(
  'a client detects that all data directories were rolled back to a copy, if %s',
  async (_, others) => {
    const a = await gatedMember();
    const client = await clientOf([a]);
    const copy = `${a.dataDir}-copy`;
    await client.put('k', 'first');
    await a.peer.close();
    fs.cpSync(a.dataDir, copy, { recursive: true });
    await a.reopen();
    const watch = client.watch('k');
    const seen = collect(watch);
    await watch.ready;
    for (let n = 0; n < 10; n++) await (others > 0 ? client : a.peer).put('k', 'lost');
    await eventually(() => expect(seen).toHaveLength(10));
    for (const gate of [a.advertised, a.front]) gate.cut();
    await a.peer.close();
    fs.rmSync(a.dataDir, { recursive: true });
    fs.renameSync(copy, a.dataDir);
    await a.reopen();
    for (let n = 0; n < others; n++) await a.peer.put('other', 'v');
    a.front.heal();
    await eventually(() => expect(seen.at(-1)).toMatch(/^ERR_(FUTURE_REVISION|COMPACTED)$/));
    const fresh = collect(client.watch('k'));
    await client.put('k', 'own');
    await eventually(() => expect(fresh).toEqual(['own']));
  },
  60_000,
);
