import { ChannelRecord, pieceBytesMax, recordKinds } from '@coterie/kv/parts';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { expect, test, vi } from 'vitest';
import { ChannelLinks } from '../../src/network/channels/channel-links.js';
import { LinkSession, pieceHeadBytes } from '../../src/network/channels/link-session.js';

const nothing = () => undefined;
const message = (name: string) => new ChannelRecord(recordKinds.message, 0, name, new Uint8Array(100));

/** Two linked members in virtual time. Each message costs the second one 10 ms, in which it does nothing else. */
function slowPair() {
  const time = new VirtualTime();
  const { clock } = time.process(() => false);
  const work = { totalMs: 0, dueMs: 0 };
  const defer = (fn: () => void) => {
    time.schedule(work.dueMs, fn);
    work.dueMs = 0;
  };
  const ports = [
    { clock, turns: { defer: (fn: () => void) => time.schedule(0, fn) } },
    { clock: { ...clock, now: () => time.now + work.totalMs }, turns: { defer } },
  ];
  const members: ChannelLinks[] = ports.map((own, at) => {
    const send = (_: number, piece: Uint8Array) => time.schedule(1, () => members[1 - at]!.receive(1, piece));
    return new ChannelLinks({ ...own, random: new SeededRandom(at), revision: () => 0 }, send);
  });
  for (const member of members) member.setMembers(7, [1]);
  const advance = (ms: number) => {
    for (const untilMs = time.now + ms; time.step(untilMs););
  };
  /** A handle that sends its records as fast as the hub takes them. */
  const connect = (at: number, records: ChannelRecord[]) => {
    const notices: number[] = [];
    const receive = ({ kind }: ChannelRecord) => {
      if (kind !== recordKinds.message) notices.push(kind);
      else [work.totalMs, work.dueMs] = [work.totalMs + 10, work.dueMs + 10];
    };
    const resume = () => {
      while (records.length > 0 && connection.send(records.at(-1)!)) records.pop();
      connection.flush();
    };
    const connection = members[at]!.hub.connect({ receive, resume, accepted: nothing, lost: nothing });
    resume();
    return { notices, unsent: records };
  };
  const subscribe = (at: number, name: string) => connect(at, [new ChannelRecord(recordKinds.name, 1, name)]);
  const flood = (at: number, count: number) => connect(at, Array<ChannelRecord>(count).fill(message('c')));
  subscribe(1, 'c');
  advance(100);
  return { advance, subscribe, flood };
}

test('a subscription behind a long backlog waits for it, and starts without a gap', () => {
  const { advance, subscribe, flood } = slowPair();
  flood(0, 2_000);
  const { notices } = subscribe(0, 'other');
  advance(4_800);
  expect(notices).toEqual([]);
  advance(20_000);
  expect(notices).toEqual([recordKinds.confirmed]);
});

test('a member with many busy publishers of its own still slows a remote one, instead of seeming silent', () => {
  const { advance, flood } = slowPair();
  for (let n = 0; n < 100; n++) flood(1, 1_000);
  const { unsent } = flood(0, 20_000);
  advance(10_000);
  expect(unsent.length).toBeGreaterThan(5_000);
});

test('an acknowledgement of half a byte breaks the session', () => {
  const pieces: Uint8Array[] = [];
  const broke = vi.fn();
  const host = { uid: 7, clock: { now: () => 0 }, turns: { defer: nothing }, send: pieces.push.bind(pieces) };
  const events = { opened: nothing, broke, received: () => true };
  const [sender, receiver] = [1, 2].map((seed) => new LinkSession({ ...host, random: new SeededRandom(seed) }, events));
  sender!.greet();
  receiver!.receive(pieces.pop()!);
  const answer = Buffer.from(pieces.pop()!);
  sender!.receive(answer);
  sender!.push(new ChannelRecord(recordKinds.message, 0, 'c', new Uint8Array(100_000)));
  sender!.flush();
  // The last field of the head.
  answer.writeDoubleLE(0.5, answer.length - 8);
  sender!.receive(answer);
  expect(broke).toHaveBeenCalledOnce();
});

test('a piece of the largest size is acknowledged at once, and a smaller one after the turn', () => {
  const deferred: (() => void)[] = [];
  const [pieces, answers]: [Uint8Array[], Uint8Array[]] = [[], []];
  const host = { uid: 7, clock: { now: () => 0 }, turns: { defer: deferred.push.bind(deferred) } };
  const events = { opened: nothing, broke: () => expect.unreachable(), received: () => true };
  const sender = new LinkSession({ ...host, random: new SeededRandom(1), send: pieces.push.bind(pieces) }, events);
  const receiver = new LinkSession({ ...host, random: new SeededRandom(2), send: answers.push.bind(answers) }, events);
  sender.greet();
  receiver.receive(pieces.pop()!);
  sender.receive(answers.pop()!);
  for (let n = 0; n < 8; n++) sender.push(new ChannelRecord(recordKinds.message, 0, 'c', new Uint8Array(500_000)));
  sender.flush();
  const answersAtOnce = { largest: new Set<number>(), smaller: new Set<number>() };
  while (pieces.length > 0) {
    const piece = pieces.shift()!;
    receiver.receive(piece);
    answersAtOnce[piece.length === pieceHeadBytes + pieceBytesMax ? 'largest' : 'smaller'].add(answers.length);
    for (const fn of deferred.splice(0)) fn();
    for (const answer of answers.splice(0)) sender.receive(answer);
  }
  expect(answersAtOnce).toEqual({ largest: new Set([1]), smaller: new Set([0]) });
  expect(sender.queuedBytes).toBe(0);
});
