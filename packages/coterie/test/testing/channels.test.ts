import { FlightWindow } from '@coterie/kv/parts';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ChannelGap, Kv } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';

async function listen(kv: Kv) {
  const seen: string[] = [];
  const onGap = ({ resumed }: ChannelGap) => seen.push(resumed ? 'resumed' : 'gap');
  await kv.subscribe('c', ({ value }) => seen.push(value), { onGap });
  return seen;
}

test('messages reach every member without a write, and carry the revision of their publisher', async () => {
  await using cluster = await createTestCluster();
  const [a, b] = cluster.peers;
  const seen = await Promise.all(cluster.peers.map(listen));
  const revisions: number[] = [];
  await b.subscribe('c', ({ revision }) => revisions.push(revision));
  const { revision } = await a.put('k', 'v');
  await a.publish('c', '1');
  await cluster.advance(3_600_000);
  expect([seen, revisions, a.status().revision]).toEqual([[['1'], ['1'], ['1']], [revision], revision]);
  expect(await a.subscribers('c')).toEqual([{ channel: 'c', count: 3 }]);
});

test('a subscription that is not awaited gets the reply to a later message, although a member delays it', async () => {
  await using cluster = await createTestCluster();
  const [a, b] = cluster.peers;
  await b.subscribe('requests', ({ value }) => b.publish(value, 'reply'), { onGap: () => undefined });
  cluster.isolate('c');
  const seen: string[] = [];
  void a.subscribe('r/1', ({ value }) => seen.push(value), { onGap: () => undefined }).then(() => seen.push('started'));
  void a.publish('requests', 'r/1');
  await cluster.advance(1_000);
  expect(seen).toEqual(['reply', 'started']);
});

test('a lost message is reported, even if no other follows it', async () => {
  await using cluster = await createTestCluster();
  const [a, b, c] = cluster.peers;
  const [atB, atC] = [await listen(b), await listen(c)];
  cluster.isolate('b');
  await a.publish('c', 'lost');
  await cluster.advance(10);
  cluster.heal();
  await cluster.advance(2_000);
  await a.publish('c', 'next');
  await cluster.advance(10);
  expect([atB, atC]).toEqual([
    ['gap', 'resumed', 'next'],
    ['lost', 'next'],
  ]);
});

test('a member that is down causes one gap for each subscription, and one more when it returns', async () => {
  await using cluster = await createTestCluster();
  const [a, b] = cluster.peers;
  const before = await listen(a);
  await listen(b);
  await cluster.crash('b');
  await cluster.crash('c');
  await cluster.advance(60_000);
  const during = await listen(a);
  await a.publish('c', 'without a quorum');
  expect(await a.subscribers('c')).toEqual([{ channel: 'c', count: 1 }]);
  await (await cluster.restart('b')).publish('c', 'first');
  await cluster.advance(60_000);
  const expected = ['gap', 'without a quorum', 'resumed', 'first'];
  expect([before, during]).toEqual([['gap', ...expected], expected]);
});

test('subscribe waits about 500 ms for a partitioned member, then reports a gap to the new subscription', async () => {
  await using cluster = await createTestCluster();
  const [a] = cluster.peers;
  const before = await listen(a);
  cluster.isolate('b');
  const startMs = cluster.now();
  const late = await listen(a);
  expect(cluster.now() - startMs).toBeGreaterThanOrEqual(400);
  expect(cluster.now() - startMs).toBeLessThanOrEqual(520);
  expect([before, late]).toEqual([[], ['gap']]);
  await cluster.advance(60_000);
  expect([before, late]).toEqual([['gap'], ['gap']]);
  cluster.heal();
  await cluster.advance(3_000);
  expect([before, late]).toEqual([before, late].map(() => ['gap', 'resumed']));
});

test('an unresponsive member delays a publisher only once, then gets a gap instead of buffered messages', async () => {
  await using cluster = await createTestCluster();
  const [a, b] = cluster.peers;
  const seen = await listen(b);
  const large = 'x'.repeat(2 ** 20);
  cluster.isolate('b');
  const startMs = cluster.now();
  for (let n = 0; n < 2; n++) await a.publish('c', large);
  await expect(a.publish('c', '', { timeoutMs: 50 })).rejects.toMatchObject({
    code: 'ERR_TIMEOUT',
    outcome: 'not-applied',
  });
  for (let n = 0; n < 40; n++) await a.publish('c', large);
  expect(cluster.now() - startMs).toBeLessThanOrEqual(520);
  expect(await a.subscribers('c')).toEqual([]);
  cluster.heal();
  await cluster.advance(2_000);
  expect(seen.slice(-1)).toEqual(['resumed']);
});

test('the removal of a member ends its gap', async () => {
  await using cluster = await createTestCluster();
  const [a] = cluster.peers;
  const seen = await listen(a);
  await cluster.crash('c');
  await cluster.advance(10_000);
  await a.members.remove('c');
  await cluster.advance(10_000);
  expect([seen, await listen(a)]).toEqual([['gap', 'resumed'], []]);
});

test('a broken invariant of a link stops the peer, and ends its subscriptions', async () => {
  await using cluster = await createTestCluster();
  const [a, b] = cluster.peers;
  const { signal } = await a.subscribe('c', () => undefined);
  await listen(b);
  await cluster.advance(1_000);
  const spy = vi.spyOn(FlightWindow.prototype, 'pieceBytes', 'get').mockReturnValueOnce(0.5);
  onTestFinished(() => spy.mockRestore());
  await a.publish('c', '1');
  await cluster.advance(10);
  expect([a.status().state, b.status().state === 'failed']).toEqual(['failed', false]);
  expect(signal.reason).toMatchObject({
    code: 'ERR_CORRUPT',
    message: expect.stringContaining('whole bytes') as string,
  });
});
