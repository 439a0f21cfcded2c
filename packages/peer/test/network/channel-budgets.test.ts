import { systemClock, systemScheduler } from '@coterie/kv';
import { ChannelFeeds, ChannelHub, ChannelRecord, RecordQueue, RecordReader, recordKinds } from '@coterie/kv/parts';
import { VirtualTime } from '@coterie/raft/testing';
import { Deadlines } from '@coterie/session';
import { sortedKeys } from '@coterie/store';
import { expect, test } from 'vitest';
import { AccountLoad, ClientReads } from '../../src/clients/client-reads.js';
import { feedGuard } from '../../src/clients/feed-guard.js';
import { flushChannels } from '../../src/lifecycle/flush-channels.js';

const MiB = 2 ** 20;
const nothing = () => undefined;

/** A hub with clients of one account, whose channels may use 8 MiB. Client n subscribes to `all` and to its number. */
async function clientsOfOneAccount(count: number) {
  const hub = new ChannelHub({ clock: systemClock, turns: systemScheduler }, sortedKeys(), () => 0);
  const account = new AccountLoad(64 * MiB);
  const open = async (n: number) => {
    const reads = new ClientReads(account, { whyClosed: undefined });
    const guard = () => feedGuard(undefined, reads);
    const feeds = new ChannelFeeds(() => Promise.resolve(hub), systemClock, guard);
    const stream = feeds.open();
    const queue = new RecordQueue();
    for (const [at, name] of ['all', String(n)].entries())
      queue.push(new ChannelRecord(recordKinds.name, at + 1, name));
    await feeds.send({ feed: (await stream.next())![0] as number, offset: 0, bytes: queue.take(Infinity) });
    return stream;
  };
  const streams = await Promise.all(Array.from({ length: count }, (_, n) => open(n)));
  const publish = (name: string, bytes: number) =>
    hub.deliver(new ChannelRecord(recordKinds.message, 0, name, new Uint8Array(bytes)));
  return { hub, account, streams, publish, isUnused: () => account.fits(16 * MiB, 1) };
}

test('a message counts once toward an account, however many of its clients wait for it', async () => {
  const { hub, streams, publish, isUnused } = await clientsOfOneAccount(16);
  publish('all', 4 * MiB);
  expect(hub.counters.gaps.overflow).toBe(0);
  for (const stream of streams) {
    expect(isUnused()).toBe(false);
    const reader = new RecordReader();
    while (!reader.read(...((await stream.next()) as Uint8Array[])).some(({ name }) => name === 'all'));
  }
  expect(isUnused()).toBe(true);
});

test.each([100, MiB])('stopped clients cannot exceed their account with messages of %d bytes', async (bytes) => {
  const { hub, streams, publish, isUnused } = await clientsOfOneAccount(16);
  for (let sent = 0; sent < 32 * MiB; sent += bytes) publish(String((sent / bytes) % 16), bytes);
  const queued = [...hub.routes].reduce((sum, { receiver }) => sum + receiver.backlog!.pendingBytes, 0);
  expect(queued).toBeLessThanOrEqual(9 * MiB);
  expect(queued).toBeGreaterThan(4 * MiB);
  for (const stream of streams) stream.close();
  expect(isUnused()).toBe(true);
});

test.each([
  [1, 100],
  [1, 200_000],
  [5, 20_000],
  [5, MiB],
])('%d stopped clients cost a healthy one no message of %d bytes', async (stopped, bytes) => {
  const { hub, streams, publish } = await clientsOfOneAccount(1 + stopped);
  const reader = new RecordReader();
  const burst = Math.ceil(200_000 / bytes);
  for (let sent = 0; sent < 24 * MiB; sent += burst * bytes) {
    for (let n = 1; n <= stopped; n++) for (let left = burst; left > 0; left--) publish(String(n), bytes);
    for (let left = burst; left > 0; left--) publish('0', bytes);
    for (let left = burst; left > 0;) {
      const kinds = reader.read(...((await streams[0]!.next()) as Uint8Array[])).map(({ kind }) => kind);
      expect(kinds).not.toContain(recordKinds.gapBegan);
      left -= kinds.filter((kind) => kind === recordKinds.message).length;
    }
  }
  expect(hub.counters.gaps.overflow).toBeGreaterThan(0);
});

test.each([
  [1, 100],
  [1, 100_000],
  [1, 2 * MiB],
  [4, 100_000],
])('one of %d clients can fall behind by most of the share, in messages of %d bytes', async (count, bytes) => {
  const { hub, publish } = await clientsOfOneAccount(count);
  const withHead = bytes + 16;
  for (let left = Math.floor((6.9 * MiB) / withHead); left > 0; left--) publish('0', bytes);
  expect(hub.counters.gaps.overflow).toBe(0);
});

test('a client of a full account still gets a burst of small messages', async () => {
  const { hub, account, publish } = await clientsOfOneAccount(1);
  account.hold(8 * MiB, Infinity);
  for (let left = 100; left > 0; left--) publish('0', 100);
  expect(hub.counters.gaps.overflow).toBe(0);
  publish('0', 100_000);
  expect(hub.counters.gaps.overflow).toBe(1);
});

test('a list of channels looks only at the names that it returns, and at one more', () => {
  const names = sortedKeys();
  const hub = new ChannelHub({ clock: systemClock, turns: systemScheduler }, names, () => 0);
  const connection = hub.connect({ receive: nothing, accepted: nothing, resume: nothing, lost: nothing });
  for (let n = 0; n < 1_000; n++) connection.send(new ChannelRecord(recordKinds.name, n + 1, `${n % 100}/${n}`));
  connection.send(new ChannelRecord(recordKinds.name, 0, '42/142'));
  const keys = names.keys.bind(names);
  let looks = 0;
  names.keys = function* (lowest) {
    for (const name of keys(lowest)) yield (looks++, name);
  };
  expect(hub.subscribers({ name: '42/', prefix: true, limit: 100 })).toHaveLength(9);
  expect(looks).toBe(10);
});

test.each([
  { needsMs: 0, endsMs: 0, leftMs: 4_000 },
  { needsMs: 1_600, endsMs: 1_600, leftMs: 3_200 },
  { needsMs: 60_000, endsMs: 1_800, leftMs: 2_933 },
])('a close gives messages that need $needsMs ms under half of its time', async ({ needsMs, endsMs, leftMs }) => {
  const time = new VirtualTime();
  const { clock } = time.process(() => false);
  const backlog = {
    get deliveredBytes() {
      return Math.min(needsMs, time.now);
    },
    get pendingBytes() {
      return needsMs - this.deliveredBytes;
    },
  };
  const links = { hub: { drain: nothing, routes: new Set() }, backlogs: [backlog] };
  const flushed = flushChannels(links as never, new Deadlines(clock), { clock, startMs: 0, limitMs: 4_000 });
  let left: number | undefined;
  void flushed.then((ms) => (left = ms));
  do await new Promise(setImmediate);
  while (left === undefined && time.step());
  expect(time.now).toBeCloseTo(endsMs, -2);
  expect(left).toBeCloseTo(leftMs, -2);
});
