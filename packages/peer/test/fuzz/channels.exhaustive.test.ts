import { CoterieError } from '@coterie/errors';
import { systemClock, systemScheduler } from '@coterie/kv';
import { ChannelFeeds, ChannelHub, ChannelRecord, RecordQueue, recordKinds } from '@coterie/kv/parts';
import { fuzzSuite, type FuzzTarget } from '@coterie/raft/testing';
import { sortedKeys } from '@coterie/store';
import { expect, test } from 'vitest';
import { ChannelLinks } from '../../src/network/channels/channel-links.js';
import { uidOfPiece } from '../../src/network/channels/link-session.js';

/** Set by `npm run fuzz`. A quarter is used, because each input needs new hubs. */
const inputs = Number(process.env['COTERIE_FUZZ_INPUTS'] ?? 2_000);
const seed = Number(process.env['COTERIE_FUZZ_SEED'] ?? Date.now() % 1_000_000_000);

const nothing = () => undefined;
const stopped = new CoterieError('ERR_CLOSED', { message: 'closed' });
const message = (name: string) => new ChannelRecord(recordKinds.message, 9, name, Buffer.from('hello'));
const ofHandle = [
  new ChannelRecord(recordKinds.name, 1, 'rooms/1'),
  new ChannelRecord(recordKinds.prefix, 2, 'rooms/'),
  message('rooms/1'),
  new ChannelRecord(recordKinds.name, 0, 'rooms/1'),
];

function encode(records: readonly ChannelRecord[]): Uint8Array {
  const queue = new RecordQueue();
  for (const record of records) queue.push(record);
  return queue.take(Infinity);
}

/** Two members with an open session and a handle each. Their epochs are the same in every pair. */
function linkedPair() {
  const inTransit: [to: number, piece: Uint8Array][] = [];
  const ends = [0, 1].map((at) => {
    let epochs = 0;
    const ports = {
      clock: { now: () => 0, setInterval: nothing, clearInterval: nothing },
      random: { nextInt: () => 1_000 * at + epochs++ },
      turns: { defer: nothing },
      revision: () => 0,
    };
    const links = new ChannelLinks(ports, (_, piece) => inTransit.push([1 - at, piece]));
    links.setMembers(7, [1]);
    const received: ChannelRecord[] = [];
    const receiver = { receive: received.push.bind(received), accepted: nothing, resume: nothing, lost: nothing };
    const connection = links.hub.connect(receiver);
    const send = (...records: ChannelRecord[]) => {
      for (const record of records) expect(connection.send(record)).toBe(true);
      connection.flush();
    };
    return { links, received, send };
  });
  const settle = () => {
    for (let pieces = 0; inTransit.length > 0; pieces++) {
      expect(pieces, 'the members keep answering each other').toBeLessThan(100);
      const [to, piece] = inTransit.shift()!;
      ends[to]!.links.receive(1, piece);
    }
  };
  settle();
  ends[1]!.send(new ChannelRecord(recordKinds.prefix, 1, ''));
  settle();
  return { sender: ends[0]!, receiver: ends[1]!, inTransit, settle };
}

function validPiece(records: readonly ChannelRecord[]): Uint8Array {
  const { sender, inTransit } = linkedPair();
  sender.send(...records);
  return inTransit[0]![1];
}

const targets: readonly FuzzTarget[] = [
  {
    name: 'piece from a member',
    share: 50,
    samples: [validPiece(ofHandle), validPiece([message('a')])],
    check: (input) => {
      const { sender, receiver, settle } = linkedPair();
      // Wrapped, because the suite accepts a `CoterieError`, but a transport's callback must not throw at all.
      expect(() => uidOfPiece(input) === undefined || receiver.links.receive(1, input)).not.toThrow();
      const hasBroken = receiver.links.hub.counters.gaps.member > 0;
      settle();
      receiver.links.refused(1);
      settle();
      sender.send(message('afterwards'));
      settle();
      expect(receiver.received.at(-1)?.name).toBe('afterwards');
      expect([...receiver.links.namesWith('')]).toEqual([]);
      receiver.links.close(stopped);
      if (hasBroken) throw new CoterieError('ERR_PROTOCOL', { message: 'the piece has broken the session' });
    },
  },
  {
    name: 'piece from a client',
    share: 50,
    samples: [encode(ofHandle), encode([message('a')])],
    check: async (bytes) => {
      const hub = new ChannelHub({ clock: systemClock, turns: systemScheduler }, sortedKeys(), () => 0);
      const feeds = new ChannelFeeds(async () => hub, systemClock);
      const stream = feeds.open();
      const feed = (await stream.next())![0] as number;
      try {
        await feeds.send({ feed, offset: 0, bytes });
      } finally {
        stream.close();
        expect([hub.routes.size, [...hub.interests()]]).toEqual([0, []]);
      }
    },
  },
];

test.each(fuzzSuite(targets, Math.ceil(inputs / 4), seed))(
  '$name: fuzzed bytes are handled or rejected cleanly, and leave nothing behind',
  { timeout: 3_600_000 },
  async ({ run }) => console.info(await run()),
);
