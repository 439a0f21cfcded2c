import { describe, expect, it } from 'vitest';
import { createTopics, type TopicMessage, type TopicOptions, type TopicSubscription } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

const topicIn = ({ kv, clock }: Process, opts?: TopicOptions) => createTopics(kv, { clock }).topic('orders', opts);
const upTo = (count: number) => [...Array(count).keys()];
const next = async (subscription: TopicSubscription<unknown>) =>
  (await subscription.next()).value as TopicMessage<unknown>;

/** Acknowledges and collects messages in the background. */
function collect(subscription: TopicSubscription<unknown>, into: unknown[] = []): unknown[] {
  void (async () => {
    for await (const message of subscription) {
      into.push(message.data);
      await message.ack();
    }
  })();
  return into;
}

describe('without a group', () => {
  it('delivers every message to every subscriber in one order, from where it asked', async () => {
    const { world, a, b } = threeProcesses();
    const [here, there] = [topicIn(a), topicIn(b)];
    await there.publish(0);
    const { revision } = await here.publish(1);
    const received = [undefined, 'earliest' as const, revision].map((from) => collect(here.subscribe({ from })));
    await here.publish(2);
    await there.publish(3);
    await world.settle();
    expect(received).toEqual([[2, 3], upTo(4), [1, 2, 3]]);
  });

  it('publishes with the transaction or not at all, and once if it is sent twice', async () => {
    const { world, a } = threeProcesses();
    const topic = topicIn(a);
    const received = collect(topic.subscribe());
    await a.kv.txn({ compare: [a.kv.cmp.version('order', '>', 0)], success: [topic.publishOp('never')] });
    const success = [a.kv.op.put('order', 'paid'), topic.publishOp('paid'), topic.publishOp('ship')];
    await a.kv.txn({ success });
    await a.kv.txn({ success });
    await world.settle();
    expect(received).toEqual(['paid', 'ship']);
  });

  it('continues after a broken watch and compacted history', async () => {
    const { world, a, b } = threeProcesses();
    const subscription = topicIn(b).subscribe();
    await subscription.ready;
    const topic = topicIn(a);
    for (const n of upTo(3)) await a.kv.compact((await topic.publish(n)).revision);
    const received = collect(subscription);
    await world.pass(200);
    b.watchesBreak = 1;
    await topic.publish(3);
    await world.pass(500);
    expect(received).toEqual(upTo(4));
  });

  it('bounds retention by count and age, and reports unread messages that it deleted', async () => {
    const { world, a, b } = threeProcesses();
    const topic = topicIn(a, { retention: { count: 10, ms: 2_000 } });
    const { revision } = await topic.publish('first');
    for (const n of upTo(100)) await topic.publish(n);
    expect((await world.keys()).length).toBeLessThanOrEqual(10 + 2 * 16 + 1);
    await a.close();
    expect((await failure(topicIn(b).subscribe({ from: revision }).next())).code).toBe('ERR_COMPACTED');
    const received = collect(topicIn(b).subscribe({ from: 'earliest' }));
    await world.pass(2_100);
    expect((await world.keys()).filter((key) => !key.includes('/retention/'))).toEqual([]);
    // The options outlast the messages that are published until the next trim.
    await world.pass(5_000, 1_000);
    expect([received, await world.keys(), a.clock.timers.size]).toEqual([upTo(100).slice(90), [], 0]);
  });
});

describe('retention.count', () => {
  it('is enforced while messages come only from transactions', async () => {
    const { world, a } = threeProcesses();
    const topic = topicIn(a, { retention: { count: 10 } });
    for (const n of upTo(100)) {
      await a.kv.txn({ success: [topic.publishOp(n)] });
      await world.settle();
    }
    expect((await world.keys()).length).toBeLessThanOrEqual(10 + 2 * 16 + 1);
  });

  it('is enforced on messages that are committed long after they were published', async () => {
    const { world, a } = threeProcesses();
    const topic = topicIn(a, { retention: { count: 2 } });
    a.cut = true;
    const publishing = Promise.all(upTo(10).map((n) => topic.publish(n)));
    await world.pass(5_100);
    a.cut = false;
    await publishing;
    await world.pass(5_100);
    expect((await world.keys()).filter((key) => key.includes('/messages/'))).toHaveLength(2);
  });
});

describe('in a group', () => {
  it('does not count an attempt if the subscription closes before it delivers the message', async () => {
    const { world, a, b } = threeProcesses();
    const closing = topicIn(a).subscribe({ group: 'g', maxAttempts: 1 });
    await closing.ready;
    await topicIn(b).publish('once');
    a.fates.push('answer-late');
    const pulled = closing.next();
    await world.settle();
    const closed = closing.close();
    a.cut = false;
    await closed;
    expect((await pulled).done).toBe(true);
    const received = collect(topicIn(b).subscribe({ group: 'g', maxAttempts: 1 }));
    await world.settle();
    expect(received).toEqual(['once']);
  });

  it('accepts a delay below the shortest TTL', async () => {
    const { world, a } = threeProcesses();
    await topicIn(a).publish(0);
    const subscription = topicIn(a).subscribe({ group: 'g' });
    await (await next(subscription)).nack({ delayMs: 10 });
    await world.pass(200);
    expect((await next(subscription)).attempt).toBe(2);
  });

  it('delivers each message once and in order to each group', async () => {
    const { world, a, b, c } = threeProcesses();
    const topic = topicIn(a);
    for (const n of upTo(10)) await topic.publish(n);
    const mailed = collect(topicIn(c).subscribe({ group: 'mail' }), collect(topicIn(b).subscribe({ group: 'mail' })));
    const billed = collect(topic.subscribe({ group: 'mail/bill', from: 'latest' }));
    for (const n of upTo(20).slice(10)) await topic.publish(n);
    await world.pass(500);
    expect([mailed, billed]).toEqual([upTo(20), upTo(20).slice(10)]);
  });

  it("redelivers a killed subscriber's message before any later one, even if retention deleted it", async () => {
    const { world, a, b, c } = threeProcesses();
    await topicIn(a, { retention: { ms: 200 } }).publish(0);
    await topicIn(a, { retention: { ms: 60_000 } }).publish(1);
    await next(topicIn(b).subscribe({ group: 'g', ackTimeoutMs: 1_000 }));
    b.blocked = true;
    const received = collect(topicIn(c).subscribe({ group: 'g' }));
    await world.pass(900);
    expect(received).toEqual([]);
    await world.pass(300);
    expect(received).toEqual([0, 1]);
  });

  it('releases an unacknowledged message on close, and resumes after the last ack', async () => {
    const { world, a, b } = threeProcesses();
    const topic = topicIn(a);
    for (const n of upTo(3)) await topic.publish(n);
    for await (const message of topic.subscribe({ group: 'g' })) {
      if (message.data === 1) break;
      await message.ack();
    }
    expect(await next(topicIn(b).subscribe({ group: 'g', from: 'latest' }))).toMatchObject({ data: 1, attempt: 2 });
    await b.close();
    await topic.deleteGroup('g');
    expect([(await world.keys()).length, a.openWatches, b.openWatches]).toEqual([3, 0, 0]);
  });

  it('moves a message to the dead letters after maxAttempts, and continues', async () => {
    const { world, a } = threeProcesses();
    const topic = topicIn(a);
    await topic.publish('poison');
    await topic.publish('fine');
    const subscription = topic.subscribe({ group: 'g', maxAttempts: 2 });
    await (await next(subscription)).nack({ delayMs: 300 });
    await world.pass(400);
    const again = await next(subscription);
    expect(again).toMatchObject({ data: 'poison', attempt: 2 });
    await again.nack();
    expect((await next(subscription)).data).toBe('fine');
    expect((await next(topic.deadLetters('g').subscribe({ from: 'earliest' }))).data).toBe('poison');
  });

  it('shares up to maxInFlight messages among its subscribers', async () => {
    const { world, a, b } = threeProcesses();
    for (const n of upTo(3)) await topicIn(a).publish(n);
    const [one, two] = [a, b].map((process) => topicIn(process).subscribe({ group: 'g', maxInFlight: 2 }));
    const held = await Promise.all([next(one!), next(two!)]);
    const later = collect(one!);
    await world.settle();
    expect([held.map(({ data }) => data).sort(), later]).toEqual([[0, 1], []]);
    await held[1].ack();
    await world.settle();
    expect(later).toEqual([2]);
  });
});

it.each([undefined, 'g'])('ends a waiting subscription of group %s by its signal or its store', async (group) => {
  const { world, a } = threeProcesses();
  const stop = new AbortController();
  const [aborted, closed] = [stop.signal, undefined].map((signal) => topicIn(a).subscribe({ group, signal }).next());
  await world.settle();
  stop.abort();
  expect((await aborted!).done).toBe(true);
  await a.close();
  expect([(await closed!).done, a.openWatches, a.clock.timers.size]).toEqual([true, 0, 0]);
});

it.each([undefined, 'g'])('ends a subscription of group %s whose store closes before it has started', async (group) => {
  const { a } = threeProcesses();
  a.fates.push('lost');
  const pulled = topicIn(a).subscribe({ group }).next();
  await expect.poll(() => a.clock.timers.size, { timeout: 20_000 }).toBe(1);
  a.lifecycle.close();
  a.clock.ms += 100;
  a.clock.fire();
  expect((await pulled).done).toBe(true);
});

it('refuses bad input and writes nothing', async () => {
  const { world, a } = threeProcesses();
  const invalid = expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }) as Error;
  const topic = topicIn(a);
  expect(() => createTopics(a.kv).topic('')).toThrow(invalid);
  for (const retention of [5, { count: 0 }, { ms: Infinity }, { ms: 99 }, { bytes: 1 }])
    expect(() => topicIn(a, { retention } as never)).toThrow(invalid);
  for (const bad of [{ group: '' }, { from: -1 }, { from: 'now' }, { maxAttempts: 2 }, { group: 'g', maxInFlight: 0 }])
    expect(() => topic.subscribe(bad as never)).toThrow(invalid);
  expect(() => topic.subscribe({ group: 'g', ackTimeoutMs: 99 })).toThrow(invalid);
  for (const data of [undefined, 1n, new Map()]) expect(await failure(topic.publish(data))).toEqual(invalid);
  expect((await failure(topic.publish('x'.repeat(300_000)))).code).toBe('ERR_TOO_LARGE');
  expect(await world.keys()).toEqual([]);
});
