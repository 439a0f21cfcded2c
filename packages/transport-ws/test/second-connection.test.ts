import { expect, test } from 'vitest';
import { encodeMessages } from '../src/wire/frame.js';
import { closeCodes } from '../src/wire/hello.js';
import { beat, Caller, closeAfterwards, End, open, pause, quick, until } from './ends.js';
import { TcpProxy } from './tcp-proxy.js';

const friend = { id: 7, name: 'friend' };
/** Longer than any test. */
const neverMs = 600_000;
const withoutKeepalive = { ...quick, pingIntervalMs: neverMs };

async function listener(electionTimeoutMs: number, limits: object = withoutKeepalive): Promise<End> {
  const end = new End(1, { limits });
  await closeAfterwards(end.transport).start({ ...end.handler, electionTimeoutMs });
  end.transport.setPeers([{ ...friend, address: 'ws://127.0.0.1:1' }]);
  return end;
}

/** Connects as `friend`, and sends one numbered heartbeat. */
async function call(end: End, context: number): Promise<Caller> {
  const caller = await new Caller(end.peer.address).enter(friend, end);
  caller.ws.send(encodeMessages([beat(friend.id, end.id, context)]));
  return caller;
}

/** A connection whose other end has stopped reading. */
async function silentCall(end: End): Promise<Caller> {
  const caller = await call(end, 1);
  await until('the first beat', () => end.beats.length === 1);
  caller.ws.pause();
  return caller;
}

test('a connection that answers is kept, and nothing is delivered from the newcomers', async () => {
  const end = await listener(neverMs);
  const original = await call(end, 1);
  for (const context of [2, 3]) expect((await (await call(end, context)).closed).code).toBe(closeCodes.replaced);
  original.ws.send(encodeMessages([beat(friend.id, end.id, 4)]));
  await until('the last beat', () => end.beats.includes(4));
  expect(end.beats).toEqual([1, 4]);
});

test('a late answer within the election timeout counts', async () => {
  const end = await listener(neverMs);
  const original = await silentCall(end);
  const newcomer = await call(end, 2);
  await pause(100);
  original.ws.resume();
  expect((await newcomer.closed).code).toBe(closeCodes.replaced);
  expect(end.beats).toEqual([1]);
});

test('a silent connection is replaced after the election timeout, and the newcomer loses no message', async () => {
  const end = await listener(200);
  await silentCall(end);
  const begunMs = performance.now();
  await call(end, 2);
  await until('the second beat', () => end.beats.includes(2));
  expect(performance.now() - begunMs).toBeGreaterThan(190);
});

test('the newcomer does not wait once the previous connection closes', async () => {
  const end = await listener(neverMs);
  const original = await silentCall(end);
  await call(end, 2);
  original.ws.terminate();
  await until('the second beat', () => end.beats.includes(2));
});

test('a redial does not wait for a connection that has been silent for an election timeout already', async () => {
  const end = await listener(600, { ...quick, missedPings: 1000 });
  const original = await silentCall(end);
  // The pings are counted instead of the time, because a busy machine delays them.
  let pings = 0;
  const witness = { id: 8, name: 'witness' };
  end.transport.setPeers([friend, witness].map((peer) => ({ ...peer, address: 'ws://127.0.0.1:1' })));
  (await new Caller(end.peer.address).enter(witness, end)).ws.on('ping', () => pings++);
  await until('the silence', () => pings * quick.pingIntervalMs > 700);
  await call(end, 2);
  await pause(100);
  original.ws.resume();
  expect((await original.closed).code).toBe(closeCodes.replaced);
  await until('the second beat', () => end.beats.includes(2));
});

test('only the latest newcomer waits', async () => {
  const end = await listener(neverMs);
  const original = await silentCall(end);
  const earlier = await call(end, 2);
  await call(end, 3);
  expect((await earlier.closed).code).toBe(closeCodes.replaced);
  original.ws.terminate();
  await until('the last beat', () => end.beats.includes(3));
  expect(end.beats).toEqual([1, 3]);
});

test.for([
  ['its peer is removed', (end: End) => end.transport.setPeers([]), closeCodes.removed],
  ['the transport closes', (end: End) => end.transport.close(), closeCodes.closing],
] as const)('a waiting newcomer is closed when %s', async ([, action, code]) => {
  const end = await listener(neverMs);
  await silentCall(end);
  const newcomer = await call(end, 2);
  await action(end);
  expect((await newcomer.closed).code).toBe(code);
  expect(end.beats).toEqual([1]);
});

test('a peer that restarts behind two dead connections is heard and reached without the keepalive', async () => {
  const a = await listener(200);
  const b = await open(2, { limits: withoutKeepalive });
  const [toA, toB] = [closeAfterwards(new TcpProxy(a.port)), closeAfterwards(new TcpProxy(b.port))];
  a.transport.setPeers([{ ...b.peer, address: `ws://127.0.0.1:${await toB.listen()}` }]);
  b.transport.setPeers([{ ...a.peer, address: `ws://127.0.0.1:${await toA.listen()}` }]);
  await until('both connect', () => a.state(b) === 'connected' && b.state(a) === 'connected');
  for (const wire of [toA, toB]) wire.abandon();
  const { port } = b;
  await b.transport.close();

  const restarted = await open(2, { limits: withoutKeepalive, listen: { port } });
  restarted.transport.setPeers([a.peer]);
  restarted.beat(a, 1);
  await until('it is heard', () => a.beats.includes(1));
  await until('it is reached', () => (a.beat(restarted, 2), restarted.beats.includes(2)));
});
