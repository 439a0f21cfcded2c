import { CoterieError } from '@coterie/errors';
import { expect, test } from 'vitest';
import { systemClock, systemScheduler } from '../../src/api/runtime/system-time.js';
import type { FeedGuard } from '../../src/channels/feed.js';
import { ChannelFeeds } from '../../src/channels/feeds.js';
import { ChannelHub, type OtherMembers } from '../../src/channels/hub.js';
import { channelLimits } from '../../src/channels/limits.js';
import { RecordQueue } from '../../src/channels/record-queue.js';
import { RecordReader } from '../../src/channels/record-reader.js';
import { ChannelRecord, recordKinds } from '../../src/channels/records.js';

const MiB = 2 ** 20;
const message = (name: string, bytes = 0, number = 0) => new ChannelRecord(1, number, name, new Uint8Array(bytes));
const interest = (name: string, id: number) => new ChannelRecord(recordKinds.name, id, name);
const nothing = () => undefined;

function encode(...records: ChannelRecord[]): Uint8Array {
  const queue = new RecordQueue();
  for (const record of records) queue.push(record);
  return queue.take(Infinity);
}

/** Other members that take a message only while `credit` lasts. */
function slowMembers() {
  const forwarded: string[] = [];
  const members: OtherMembers & { credit: number } = {
    ...{ announce: nothing, flush: nothing, forget: nothing, confirm: () => 1, namesWith: () => [], count: () => 0 },
    credit: 0,
    admits: ({ kind }: ChannelRecord) => kind !== recordKinds.message || members.credit > 0,
    forward: ({ name }: ChannelRecord) => void (members.credit--, forwarded.push(name)),
  };
  return { members, forwarded };
}

/** The far end of a feed, which sends whatever it is told to. */
async function openFeed(hub: ChannelHub, guard?: Partial<FeedGuard>) {
  const memory = { bytes: 0, most: 0, limit: Infinity };
  const hold = (bytes: number) => {
    if (bytes > memory.bytes && bytes > memory.limit) return false;
    memory.most = Math.max(memory.most, (memory.bytes = bytes));
    return true;
  };
  const feeds = new ChannelFeeds(
    async () => hub,
    systemClock,
    () => ({ authorize: nothing, hold, mayGrow: () => true, share: nothing, ...guard }),
  );
  const stream = feeds.open();
  const feed = (await stream.next())![0] as number;
  const reader = new RecordReader();
  let sent = 0;
  const sendBytes = (bytes: Uint8Array, offset = sent) => {
    sent += bytes.length;
    return feeds.send({ feed, offset, bytes });
  };
  const send = (...records: ChannelRecord[]) => sendBytes(encode(...records));
  async function readUntil(isLast: (record: ChannelRecord) => boolean) {
    const records: ChannelRecord[] = [];
    while (!records.some(isLast)) records.push(...reader.read(...((await stream.next()) as Uint8Array[])));
    return records;
  }
  return { feeds, stream, memory, send, sendBytes, readUntil };
}

const unsorted = { set: nothing, delete: nothing, keys: () => [] };
const newHub = (others?: OtherMembers) =>
  new ChannelHub({ clock: systemClock, turns: systemScheduler }, unsorted, () => 0, others);

test.each<[string, (end: Awaited<ReturnType<typeof openFeed>>) => Promise<unknown>]>([
  ['a missing piece', (end) => end.sendBytes(encode(message('c')), 1_000)],
  ['a repeated piece', (end) => end.sendBytes(encode(message('c')), 0)],
  ['an empty name', (end) => end.send(message(''))],
  ['a name beyond the limit of keys', (end) => end.send(message('n'.repeat(4097)))],
  ['a value beyond the limit', (end) => end.sendBytes(encode(message('c', 16 * MiB + 1)).subarray(0, 100))],
  ['a revision that is no whole number', (end) => end.send(message('c', 0, NaN))],
  ['a record that only a hub sends', (end) => end.send(new ChannelRecord(recordKinds.gapEnded, 0))],
  ['an id that does not rise', (end) => end.send(interest('d', 1))],
  ['too many records at once', (end) => end.send(...Array.from({ length: 4097 }, () => message('c')))],
  ['too many pieces at once', (end) => Promise.all(Array.from({ length: 257 }, () => end.send(message('c'))))],
  ['too many bytes at once', (end) => Promise.all([1, 2].map(() => end.send(message('c', 9 * MiB))))],
])('%s ends the feed and releases what it holds', async (_, act) => {
  const hub = newHub(slowMembers().members);
  const end = await openFeed(hub);
  await end.send(interest('c', 1));
  await expect(act(end)).rejects.toMatchObject({ code: 'ERR_PROTOCOL' });
  await expect(end.stream.next()).rejects.toMatchObject({ code: 'ERR_PROTOCOL' });
  expect([hub.routes.size, [...hub.interests()], end.memory.bytes]).toEqual([0, [], 0]);
});

test('a subscriber that does not read costs bounded memory, and then gets its notices and a gap', async () => {
  const hub = newHub();
  const [publisher, subscriber] = [await openFeed(hub), await openFeed(hub)];
  await subscriber.send(interest('c', 1));
  for (let n = 1; n <= 100; n++) await publisher.send(message('c', MiB, n));
  expect(subscriber.memory.most).toBeLessThan(channelLimits.channelQueueBytes + 1024);
  const [confirmed, began, ended, ...messages] = await subscriber.readUntil(({ number }) => number === 100);
  expect([confirmed, began, ended].map((record) => record!.kind)).toEqual([
    recordKinds.confirmed,
    recordKinds.gapBegan,
    recordKinds.gapEnded,
  ]);
  expect(messages.map(({ number }) => number)).toEqual([94, 95, 96, 97, 98, 99, 100]);
  expect(hub.counters.gaps.overflow).toBe(3);
});

test("a full account drops its queue with a gap, refuses subscriptions, and ends a feed's large upload", async () => {
  const hub = newHub();
  const [publisher, subscriber] = [await openFeed(hub), await openFeed(hub)];
  subscriber.memory.limit = 4_000;
  await subscriber.send(interest('c', 1), interest('n'.repeat(1_500), 2));
  await publisher.send(message('c', 5_000, 1), message('c', 10, 2));
  const records = await subscriber.readUntil(({ kind }) => kind === recordKinds.message);
  expect(records.map(({ kind, number }) => [kind, kind === recordKinds.gapBegan ? 'all' : number])).toEqual([
    [recordKinds.refused, 2],
    [recordKinds.confirmed, 1],
    [recordKinds.gapBegan, 'all'],
    [recordKinds.gapEnded, 0],
    [recordKinds.message, 2],
  ]);
  const upload = subscriber.sendBytes(encode(message('c', MiB)).subarray(0, 100));
  await expect(upload).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  expect(subscriber.memory.bytes).toBe(0);
});

test('subscriptions that fill an account leave its feed messages, and more subscriptions get refusals', async () => {
  const hub = newHub();
  const [publisher, subscriber] = [await openFeed(hub), await openFeed(hub)];
  subscriber.memory.limit = 100_000;
  for (let from = 1; from < 1_000; from += 200) {
    await subscriber.send(...Array.from({ length: 200 }, (_, at) => interest(`c${from + at}`, from + at)));
    await subscriber.readUntil(({ kind, number }) => kind === recordKinds.refused && number === from + 199);
  }
  await publisher.send(message('c1', 20_000, 7));
  const records = await subscriber.readUntil(({ kind }) => kind !== recordKinds.confirmed);
  expect(records.at(-1)).toMatchObject({ kind: recordKinds.message, number: 7 });
  expect(hub.counters.gaps.overflow).toBe(0);
});

test('a refusal fails only its own record', async () => {
  const authorize = ({ name }: ChannelRecord) => {
    if (name === 'secret') throw new CoterieError('ERR_PERMISSION', { message: 'no' });
  };
  const end = await openFeed(newHub(), { authorize });
  const result = await end.send(interest('secret', 1), interest('c', 2), message('secret'), message('c', 0, 7));
  expect(result).toMatchObject({ records: 4, refusals: [[2, { code: 'ERR_PERMISSION' }]] });
  const records = await end.readUntil(({ kind }) => kind === recordKinds.message);
  expect(records.map(({ kind, number }) => [kind, number])).toEqual([
    [recordKinds.refused, 1],
    [recordKinds.confirmed, 2],
    [recordKinds.message, 7],
  ]);
});

test('a connection cannot exceed the limit of subscriptions, or have two feeds', async () => {
  const hub = newHub();
  const end = await openFeed(hub);
  for (let from = 1; from <= channelLimits.subscriptions; from += 4096)
    await end.send(...Array.from({ length: 4096 }, (_, at) => interest(`c${from + at}`, from + at)));
  await end.send(interest('one more', 100_000));
  const refused = (await end.readUntil(({ kind }) => kind === recordKinds.refused)).at(-1)!;
  expect(JSON.parse(Buffer.from(refused.value).toString())).toMatchObject({ code: 'ERR_OVERLOADED' });
  await end.feeds.open().next();
  expect([hub.routes.size, [...hub.interests()], end.memory.bytes]).toEqual([1, [], 0]);
});

test('publishers take turns at a slow link, and each keeps its order', async () => {
  const { members, forwarded } = slowMembers();
  const hub = newHub(members);
  const sent = [];
  for (const name of 'ab') sent.push((await openFeed(hub)).send(...[1, 2, 3].map((n) => message(name + String(n)))));
  for (let round = 0; round < 6; round++) {
    members.credit = 1;
    hub.turns.resume();
  }
  await Promise.all(sent);
  expect(forwarded).toEqual(['a1', 'b1', 'a2', 'b2', 'a3', 'b3']);
});

test('a flood of records is spread over event-loop iterations', async () => {
  const hub = newHub();
  const ends = [await openFeed(hub), await openFeed(hub), await openFeed(hub)];
  const sent = ends.map((end) => end.send(...Array.from({ length: 4096 }, () => message('c'))));
  expect(hub.counters.published.messages).toBe(4096);
  await Promise.all(sent);
  expect(hub.counters.published.messages).toBe(3 * 4096);
});
