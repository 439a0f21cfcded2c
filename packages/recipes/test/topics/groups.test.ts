import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { runInNewContext } from 'node:vm';
import { CoterieError } from '@coterie/errors';
import { createKv, type KvEngine } from '@coterie/kv';
import { expect, it, vi } from 'vitest';
import { createTopics, type SubscribeOptions, type TopicMessage } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

type Handle = Pick<Process, 'kv' | 'clock'>;

const dayMs = 86_400_000;
const topicIn = ({ kv, clock }: Handle) => createTopics(kv, { clock }).topic('jobs');
const upTo = (count: number) => [...Array(count).keys()];
const publish = (handle: Handle, messages: readonly unknown[]) => {
  const topic = topicIn(handle);
  return Promise.all(messages.map((data) => topic.publish(data)));
};
/** Each subscription is on a `createTopics` of its own. */
const subscribe = (handle: Handle, count: number, opts?: SubscribeOptions) =>
  upTo(count).map(() => topicIn(handle).subscribe({ group: 'g', maxInFlight: 100, ...opts }));
const take = (handle: Handle, count: number, opts?: SubscribeOptions) =>
  Promise.all(subscribe(handle, count, opts).map(async (each) => (await each.next()).value as TopicMessage<unknown>));

function work(handle: Handle, count: number, into: unknown[] = []): unknown[] {
  for (const subscription of subscribe(handle, count))
    void (async () => {
      for await (const message of subscription) {
        into.push(message.data);
        await message.ack();
      }
    })();
  return into;
}

it('shares watches, claims and acknowledgements among the workers of a process, which are silent when idle', async () => {
  const { world, a, b } = threeProcesses();
  await publish(a, upTo(320));
  const received = work(b, 32);
  await expect.poll(() => received.length, { timeout: 20_000 }).toBe(320);
  await world.settle();
  expect(received).toEqual(upTo(320));
  // One write starts each subscription.
  expect(b.writes - 32).toBeLessThan(40);
  const { writes } = b;
  await world.pass(1_000);
  // The timer renews the group.
  expect([b.writes, b.watchesOpened, b.clock.timers.size]).toEqual([writes, 2, 1]);
});

it('claims messages together that were published one by one while its workers were busy', async () => {
  const { world, a, b } = threeProcesses();
  const subscriptions = subscribe(b, 20);
  const first = subscriptions[0]!.next();
  await world.settle();
  await publish(a, upTo(21));
  await first;
  await world.settle();
  const { writes } = b;
  await Promise.all(subscriptions.map((each) => each.next()));
  expect(b.writes - writes).toBe(1);
});

it('claims only for workers that wait, and within the maxInFlight of all processes', async () => {
  const { world, a, b } = threeProcesses();
  await publish(a, upTo(20));
  const claims = async () => (await world.keys()).filter((key) => key.includes('/claims/')).length;
  subscribe(a, 4, { maxInFlight: 5 });
  const held = await take(a, 3, { maxInFlight: 5 });
  await world.settle();
  expect(await claims()).toBe(3);
  const waiting = take(b, 4, { maxInFlight: 5 });
  await world.settle();
  expect(await claims()).toBe(5);
  await Promise.all(held.map((message) => message.ack()));
  expect((await waiting).map(({ data }) => data)).toEqual([3, 4, 5, 6]);
});

it('delivers each message once to processes that contend', async () => {
  const { world, a } = threeProcesses();
  await publish(a, upTo(100));
  const received: number[] = [];
  for (const n of upTo(8)) work(world.process(`worker ${n}`), 4, received);
  await expect.poll(() => received.length, { timeout: 20_000 }).toBe(100);
  await world.settle();
  expect(received.sort((x, y) => x - y)).toEqual(upTo(100));
});

it('downloads each message once, and none that only another process needs', async () => {
  const { world, a, b } = threeProcesses();
  await publish(a, Array(60).fill('x'.repeat(10_000)));
  let bytes = 0;
  const counted = async <T>(answer: Promise<T>): Promise<T> => {
    const size = (_: string, value: unknown) => (value instanceof Uint8Array ? (bytes += value.length) : value);
    JSON.stringify(await answer, function (this: Record<string, unknown>, key) {
      return size(key, this[key]);
    });
    return answer;
  };
  const { engine } = world;
  const counting: KvEngine = {
    write: (...args) => counted(engine.write(...args)),
    get: (...args) => counted(engine.get(...args)),
    range: (...args) => counted(engine.range(...args)),
    lease: (...args) => engine.lease(...args),
    leases: () => engine.leases(null),
    iterate: (...args) => engine.iterate(...args),
    watch(request) {
      const stream = engine.watch(request);
      return { next: () => counted(stream.next()), close: () => stream.close() };
    },
  };
  await take({ kv: createKv(counting), clock: a.clock }, 20);
  await Promise.all((await take(b, 40)).map((message) => message.ack()));
  await world.settle();
  expect(Math.floor(bytes / 10_000)).toBe(20);
});

it('splits claims and redeliveries that exceed the size of a write', async () => {
  const { a } = threeProcesses();
  await publish(a, Array(8).fill('x'.repeat(250_000)));
  await Promise.all((await take(a, 8)).map((message) => message.nack()));
  expect((await take(a, 8)).map(({ attempt }) => attempt)).toEqual(Array(8).fill(2));
});

it('works within a lowered limit on operations', async () => {
  const { world, a } = threeProcesses();
  await publish(a, upTo(20));
  const held = await take({ kv: createKv(world.engine, { limits: { txnOps: 8 } }), clock: a.clock }, 20);
  await Promise.all(held.map((message) => message.ack()));
  expect((await world.keys()).filter((key) => key.includes('/pending/'))).toEqual([]);
});

it('applies the settlements of one message in order, and sends them before close resolves', async () => {
  const { world, a } = threeProcesses();
  await publish(a, upTo(1));
  const [subscription] = subscribe(a, 1);
  const message = (await subscription!.next()).value as TopicMessage<unknown>;
  const settled = Promise.all([message.nack({ delayMs: 500 }), message.ack(), message.nack({ delayMs: 500 })]);
  await subscription!.close();
  expect((await world.keys()).filter((key) => /pending|claims/.test(key))).toEqual([]);
  await settled;
});

it('repeats settlements through an outage, unless they have their own limits or the subscription closes', async () => {
  const { world, a } = threeProcesses();
  await publish(a, upTo(4));
  const stop = new AbortController();
  const [one, two, three] = await take(a, 3);
  const [four] = await take(a, 1, { signal: stop.signal });
  a.fates.push(...Array<'lost'>(100).fill('lost'));
  const settled = Promise.allSettled([one!.ack(), two!.nack()]);
  const closed = failure(four!.ack());
  expect((await failure(three!.ack({ timeoutMs: 5_000 }))).code).toBe('ERR_TIMEOUT');
  await world.pass(1_000);
  stop.abort();
  expect((await closed).code).toBe('ERR_TIMEOUT');
  await world.settle();
  a.fates.length = 0;
  await world.pass(2_000);
  expect(await settled).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
  expect(await take(a, 1)).toMatchObject([{ data: 1, attempt: 2 }]);
});

it.each([1, 2, 3])(
  'makes only the message that kills its process a dead letter: maxAttempts %i',
  async (maxAttempts) => {
    const { world, a } = threeProcesses();
    await publish(a, upTo(8));
    const handled: unknown[] = [];
    for (const n of upTo(maxAttempts + 1)) {
      const process = world.process(`worker ${n}`);
      for (const subscription of subscribe(process, 8, { maxAttempts, ackTimeoutMs: 1_000 }))
        void (async () => {
          for await (const message of subscription) {
            if (message.data === 0) process.kill();
            if (process.blocked) return;
            handled.push(message.data);
            await message.ack();
          }
        })();
      await world.settle();
      await world.pass(1_200);
      process.kill();
      // Fails the writes that would wait for ever.
      process.fates.push(...Array<'lost'>(100).fill('lost'));
      process.cut = false;
      await process.close();
    }
    expect(handled.sort()).toEqual([1, 2, 3, 4, 5, 6, 7]);
    expect((await world.keys()).filter((key) => key.includes('/dead/'))).toHaveLength(1);
  },
);

it('keeps delivering while last attempts are unacknowledged', async () => {
  const { world, a } = threeProcesses();
  const opts = { maxAttempts: 2, ackTimeoutMs: 1_000 };
  await publish(a, upTo(3));
  await take(a, 3, opts);
  await world.pass(1_200);
  await publish(a, [3]);
  const received: TopicMessage<unknown>[] = [];
  for (let n = 0; n < 4; n++) void take(a, 1, opts).then((messages) => received.push(...messages));
  await world.pass(200);
  expect(received.map(({ attempt }) => attempt)).toEqual([2, 2, 2, 1]);
});

it.each(['ERR_PERMISSION', 'ERR_UNAUTHENTICATED', 'ERR_REMOVED', 'ERR_STORAGE', 'ERR_NO_SPACE'] as const)(
  'does not repeat a settlement after %s',
  async (code) => {
    const { world, a } = threeProcesses();
    await publish(a, upTo(1));
    const [message] = await take(a, 1);
    vi.spyOn(world.engine, 'write').mockRejectedValue(new CoterieError(code, { message: 'refused' }));
    const codes: string[] = [];
    for (const call of [message!.ack(), message!.nack()]) void failure(call).then((error) => codes.push(error.code));
    await world.settle();
    expect(codes).toEqual([code, code]);
  },
);

it('sends queued acknowledgements when the store closes, also those of a closed subscription', async () => {
  const { world, a } = threeProcesses();
  await publish(a, upTo(2));
  const stop = new AbortController();
  const [first, second] = await take(a, 2, { signal: stop.signal });
  stop.abort();
  await world.settle();
  a.nextAnswerTurns = 3;
  const acked = Promise.all([first!.ack(), first!.ack(), second!.ack()]);
  await a.close();
  await acked;
  expect((await world.keys()).filter((key) => key.includes('/pending/'))).toEqual([]);
  expect((await failure(first!.ack())).code).toBe('ERR_CLOSED');
});

it("runs the manual's workers, which survive a failure and finish their messages at shutdown", async () => {
  const { world, a } = threeProcesses();
  const page = readFileSync(new URL('../../../../docs/recipes/topics.md', import.meta.url), 'utf8');
  const sample = /### Parallel workers.*?```js(.*?)```/s.exec(page)![1]!;
  await publish(a, upTo(3));
  const [process, sent] = [new EventEmitter(), [] as number[]];
  const send = async (data: number) => {
    sent.push(data);
    if (data === 0) throw new Error('refused');
    await new Promise((resolve) => process.once('sent', resolve));
  };
  const scope = { orders: topicIn(a), send, process, console: { error: () => undefined } };
  const ended = runInNewContext(`(async () => {${sample}})()`, scope) as Promise<void>;
  await world.settle();
  process.emit('SIGTERM');
  await world.settle();
  const claims = async () => (await world.keys()).filter((key) => key.includes('/claims/')).length;
  expect(await claims()).toBe(3);
  process.emit('sent');
  await ended;
  expect([sent, await claims()]).toEqual([[0, 1, 2], 1]);
});

it('sends a burst of publishes at once, so that closing the store drops none', async () => {
  const { world, a } = threeProcesses();
  const kv = createKv(world.engine, { lifecycle: a.lifecycle, scheduler: { defer: (fn) => void setImmediate(fn) } });
  const published = publish({ kv, clock: a.clock }, upTo(100));
  a.lifecycle.close();
  await published;
  expect(await world.keys()).toHaveLength(100);
});

it('redelivers a batch whose claim was not answered, and continues after a broken watch', async () => {
  const { world, a, b } = threeProcesses();
  const received = work(b, 3);
  await world.settle();
  b.watchesBreak = 2;
  await publish(a, upTo(3));
  await world.pass(500);
  expect(received).toEqual(upTo(3));

  const subscriptions = subscribe(b, 3, { group: 'other', ackTimeoutMs: 500 });
  await world.settle();
  b.fates.push('answer-lost');
  const taken = Promise.all(subscriptions.map(async (each) => (await each.next()).value as TopicMessage<unknown>));
  await world.pass(700);
  expect((await taken).map(({ attempt }) => attempt)).toEqual([2, 2, 2]);
});

it('starts again when its group is deleted and created again', async () => {
  const { world, a, b } = threeProcesses();
  await publish(a, upTo(3));
  const received = work(b, 2);
  await world.settle();
  await topicIn(a).deleteGroup('g');
  subscribe(a, 1);
  await world.pass(200);
  expect(received).toEqual([0, 1, 2, 0, 1, 2]);
});

it('keeps the position of an idle group while it has a subscriber', async () => {
  const { world, a, b } = threeProcesses();
  const [idle] = subscribe(b, 1, { from: 'latest' });
  const waiting = idle!.next();
  await world.settle();
  await world.pass(20 * dayMs, dayMs / 4);
  expect(b.writes).toBeLessThan(30);
  await publish(a, ['while subscribed']);
  await ((await waiting).value as TopicMessage<unknown>).ack();
  await world.pass(8 * dayMs, dayMs / 4);
  await idle!.close();
  expect(b.clock.timers.size).toBe(0);
  await publish(a, ['during the restart']);
  expect((await take(b, 1, { from: 'latest' }))[0]!.data).toBe('during the restart');
});

it('renews an old group on subscribing, and lets a group without subscribers expire', async () => {
  const { world, a } = threeProcesses();
  for (let visit = 0; visit < 2; visit++) {
    const [subscription] = subscribe(a, 1);
    await world.settle();
    await subscription!.close();
    await world.pass(6 * dayMs, dayMs);
    expect(await world.keys()).toHaveLength(1);
  }
  await world.pass(2 * dayMs, dayMs);
  expect(await world.keys()).toEqual([]);
});

it('does not renew a group that was deleted', async () => {
  const { world, a } = threeProcesses();
  await subscribe(a, 1)[0]!.ready;
  await topicIn(a).deleteGroup('g');
  await world.pass(2 * dayMs, dayMs);
  expect(await world.keys()).toEqual([]);
});

it('delivers nothing more once the store has begun to close, when handlers would only use up attempts', async () => {
  const { world, a, b } = threeProcesses();
  const received = work(b, 1);
  await world.settle();
  b.kv.onClose(() => world.pass(200));
  await world.settle();
  const closing = b.close();
  await publish(a, upTo(5));
  await closing;
  // One delivery was already requested.
  expect(received).toEqual([0]);
});
