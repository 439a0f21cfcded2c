import { connect } from 'node:net';
import { SeededRandom, fuzzSuite, type FuzzTarget } from '@coterie/raft/testing';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeMessages, encodeMessages } from '../../src/wire/frame.js';
import { decodeHello, decodeWelcome, encodeHello, encodeWelcome, type Hello } from '../../src/wire/hello.js';
import { bytesFrame, readBytesFrame } from '../../src/wire/bytes-frame.js';
import { newestOffer, formatOffer, protocolHeader } from '../../src/wire/protocol-header.js';
import * as snapshot from '../../src/snapshot/snapshot-wire.js';
import { Caller, hello, open, openPair } from '../ends.js';
import { message } from '../message-arbitrary.js';

/** Set by `npm run fuzz`. */
const inputs = Number(process.env['COTERIE_FUZZ_INPUTS'] ?? 2_000);
const seed = Number(process.env['COTERIE_FUZZ_SEED'] ?? Date.now() % 1_000_000_000);

const some = <T>(arbitrary: fc.Arbitrary<T>): readonly T[] => fc.sample(arbitrary, { numRuns: 100, seed: 7 });
const opaque = fc.uint8Array({ maxLength: 64 });
const conf = { voters: [1, 2, 3], votersOutgoing: [], learners: [4], learnersNext: [], autoLeave: false };
const end = { id: 1, name: 'a' };
const aHello: Hello = {
  version: 2,
  lane: 'raft',
  clusterId: 'orders',
  from: end,
  to: { id: 2, name: 'b' },
  incarnation: new Uint8Array(16),
  proof: new Uint8Array(32),
};

const target = (name: string, share: number, samples: readonly Uint8Array[], check: (input: Buffer) => unknown) =>
  ({ name, share, samples, check: (input) => void check(Buffer.from(input)) }) satisfies FuzzTarget;

const targets: readonly FuzzTarget[] = [
  target(
    'frame of messages',
    60,
    some(fc.array(message, { minLength: 1, maxLength: 4 })).map(encodeMessages),
    (input) => decodeMessages(input).forEach(({ type }) => expect(typeof type).toBe('string')),
  ),
  target('frame of bytes', 10, some(fc.array(opaque, { minLength: 1, maxLength: 4 })).map(bytesFrame), readBytesFrame),
  target('hello', 10, [encodeHello(aHello)], decodeHello),
  target('welcome', 10, [encodeWelcome({ ...aHello, from: end })], decodeWelcome),
  target(
    'snapshot sender message',
    5,
    [snapshot.encodeBegin({ index: 9, term: 2, conf, size: 700 }, 700), snapshot.encodeChunk(new Uint8Array(300))],
    (input) => snapshot.decodeSenderMessage(input, 1 << 20),
  ),
  target(
    'snapshot receiver message',
    5,
    (['busy', 'done'] as const)
      .map((type) => snapshot.encodeReceiverMessage({ type }))
      .concat(snapshot.encodeReceiverMessage({ type: 'go', offset: 70_000, windowBytes: 1 << 20 })),
    (input) => snapshot.decodeReceiverMessage(input),
  ),
];

test.each(fuzzSuite(targets, inputs, seed))(
  '$name: fuzzed bytes either decode or are rejected cleanly',
  { timeout: 3_600_000 },
  async ({ run }) => console.info(await run()),
);

test('fuzzed handshakes are never accepted, and connected peers keep working', { timeout: 3_600_000 }, async () => {
  const [a, b] = await openPair({ secrets: ['known to both of them'], limits: { helloTimeoutMs: 2_000 } });
  const random = new SeededRandom(seed);
  const count = Math.ceil(inputs / 100);
  const outcomes = new Map<string, number>();
  for (let i = 0; i < count; i++) {
    const how = i % 2 === 0 ? await badUpgrade(a.port, random) : await badHello(a, random);
    outcomes.set(how, (outcomes.get(how) ?? 0) + 1);
  }
  const heap = `${Math.round(process.memoryUsage().heapUsed / 2 ** 20)} MiB of heap behind it`;
  console.info(`${count} handshakes from seed ${seed}, ${heap}: ${JSON.stringify(Object.fromEntries(outcomes))}`);
  expect([...outcomes.values()].reduce((sum, each) => sum + each)).toBe(count);
  expect(outcomes.has('welcome')).toBe(false);
  b.beat(a, 7);
  await expect.poll(() => a.beats, { timeout: 20_000 }).toContain(7);
  expect(a.unreachable).toEqual([]);
  await open(3);
});

/** A request for an upgrade with some bytes changed, over TCP. @returns how it ended */
async function badUpgrade(port: number, random: SeededRandom): Promise<string> {
  const lines = [
    'GET / HTTP/1.1',
    'Host: 127.0.0.1',
    'Connection: Upgrade',
    'Upgrade: websocket',
    'Sec-WebSocket-Version: 13',
    'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
    `${protocolHeader}: ${formatOffer(newestOffer())}`,
    '',
    '',
  ];
  const request = Buffer.from(lines.join('\r\n'));
  for (let left = 1 + random.nextInt(4); left > 0; left--)
    request[random.nextInt(request.length)] = random.nextInt(256);
  return new Promise((resolve) => {
    let answer = 'silence';
    const socket = connect(port, '127.0.0.1');
    socket.on('error', () => undefined);
    socket.on('data', (data) => {
      answer = data.toString('latin1').split('\r\n', 1)[0]!.slice(0, 40);
      socket.destroy();
    });
    socket.on('close', () => resolve(answer));
    // Half of a request, and no more: another test covers the server's timeout.
    socket.end(request);
  });
}

/** A hello with some bytes changed. @returns the code with which the connection was closed */
async function badHello(to: Awaited<ReturnType<typeof open>>, random: SeededRandom): Promise<string> {
  const caller = await new Caller(to.transport.address!).open();
  const bytes = Buffer.from(hello({ id: 2, name: 'n2' }, to));
  for (let left = 1 + random.nextInt(4); left > 0; left--) bytes[random.nextInt(bytes.length)] = random.nextInt(256);
  caller.ws.send(bytes);
  const { code } = await caller.closed;
  return caller.messages.length > 0 ? 'welcome' : String(code);
}
