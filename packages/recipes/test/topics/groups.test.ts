import { createKv, type KvEngine } from '@coterie/kv';
import { expect, it } from 'vitest';
import { createTopics, type SubscribeOptions, type TopicMessage } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

type Handle = Pick<Process, 'kv' | 'clock'>;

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
  expect([b.writes, b.watchesOpened, b.clock.timers.size]).toEqual([writes, 2, 0]);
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

it("fails every acknowledgement of a lost write, but not because of another one's signal", async () => {
  const { world, a } = threeProcesses();
  await publish(a, upTo(4));
  const [one, two, three, four] = await take(a, 4, { ackTimeoutMs: 500 });
  a.fates.push('lost');
  const lost = { code: 'ERR_TIMEOUT', outcome: 'unknown' };
  expect(await Promise.all([failure(one!.ack()), failure(two!.ack())])).toMatchObject([lost, lost]);
  const [aborted] = await Promise.all([failure(three!.ack({ signal: AbortSignal.abort() })), four!.ack()]);
  expect(aborted.code).toBe('ERR_ABORTED');
  const received = work(a, 4);
  await world.pass(700);
  expect(received.sort()).toEqual([0, 1, 2]);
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
