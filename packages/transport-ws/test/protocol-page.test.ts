import { createHash, createHmac, scryptSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { TLSSocket } from 'node:tls';
import type { Message } from '@coterie/raft';
import { expect, it } from 'vitest';
import { ClusterSecret } from '../src/auth/cluster-secret.js';
import { decodeMessages, encodeMessages } from '../src/wire/frame.js';
import { Handshake } from '../src/auth/handshake.js';
import { closeCodes, decodeHello, decodeWelcome } from '../src/wire/hello.js';
import { bytesFrame } from '../src/wire/bytes-frame.js';
import { formatOffer, parseOffer, type Offer } from '../src/wire/protocol-header.js';
import { encodeBegin, encodeChunk, encodeEnd, encodeReceiverMessage } from '../src/snapshot/snapshot-wire.js';

const page = readFileSync(new URL('../../../docs/reference/protocol.md', import.meta.url), 'utf8');

/** The bytes of a block of the page, ```` ```hex NAME ````; a `#` starts a comment. */
function shown(name: string): string {
  const block = new RegExp(`^\`\`\`hex ${name}\n([^]*?)^\`\`\``, 'm').exec(page)?.[1] ?? `the page has no ${name}`;
  return block.replace(/#.*$/gm, '').replace(/\s+/g, '');
}
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const text = (words: string): Uint8Array => new TextEncoder().encode(words);

// The example that the page describes.
const secret = 'correct horse battery';
const offers = [...page.matchAll(/^coterie-protocol: (.*)$/gm)].map(([, value]) => parseOffer(value)!);
const channel = Buffer.from(shown('channel'), 'hex');
const socket = { encrypted: true, exportKeyingMaterial: () => channel } as unknown as TLSSocket;
const [a, b] = [
  { id: 1, name: 'a' },
  { id: 2, name: 'b' },
] as const;
const nothing = new Uint8Array();

async function handshake(agreed?: readonly [Offer, Offer]): Promise<readonly [hello: Uint8Array, welcome: Uint8Array]> {
  const known = await ClusterSecret.of([secret], 'orders');
  const end = new Handshake({ secret: known, lenient: false, mutual: false }, socket, agreed);
  const { version } = end;
  const opaque = { incarnation: nothing, proof: nothing };
  const hello = end.hello({ version, lane: 'raft', clusterId: 'orders', from: a, to: b, ...opaque });
  return [hello, end.welcome({ version, from: b, ...opaque }, hello)];
}

it('protocol.md shows the hello and welcome bytes that both protocol versions send', async () => {
  expect(offers.map(formatOffer)).toHaveLength(2);
  for (const [version, agreed] of [
    [1, undefined],
    [2, [offers[0]!, offers[1]!]],
  ] as const) {
    const [hello, welcome] = await handshake(agreed);
    expect({ version, hello: hex(hello) }).toEqual({ version, hello: shown(`hello-${version}`) });
    expect({ version, welcome: hex(welcome) }).toEqual({ version, welcome: shown(`welcome-${version}`) });
  }
});

it('the authentication proofs in protocol.md match the computation that it describes', () => {
  const digest = (part: string | Uint8Array): Buffer => createHash('sha256').update(part).digest();
  const key = scryptSync(secret, 'coterie/orders', 32, { N: 16_384, r: 8, p: 1 });
  const prove = (...parts: (string | Uint8Array)[]): string =>
    createHmac('sha256', key)
      .update(Buffer.concat(parts.map(digest)))
      .digest('hex');
  const hello = Buffer.from(shown('hello-2'), 'hex');
  const welcome = Buffer.from(shown('welcome-2'), 'hex');
  /** A message with its last field, the proof, left empty. */
  const bare = (message: Buffer): Buffer => Buffer.concat([message.subarray(0, -34), Buffer.from([0xc4, 0])]);
  const headers = offers.map(formatOffer);
  expect(hex(decodeHello(hello).proof)).toBe(prove('dialler', ...headers, channel, bare(hello)));
  expect(hex(decodeWelcome(welcome).proof)).toBe(prove('listener', ...headers, channel, hello, bare(welcome)));
});

const head = { group: 300, from: 1, to: 2, term: 5 };
const entry = { term: 5, index: 8, kind: 'normal', data: text('hi') } as const;
const messages: readonly Message[] = [
  { type: 'append', ...head, prevIndex: 7, prevTerm: 4, commit: 6, entries: [entry] },
  { type: 'appendResponse', ...head, index: 8, reject: false },
  { type: 'heartbeat', ...head, commit: 6, context: 9 },
  { type: 'heartbeatResponse', ...head, context: 9, promiseMs: 900 },
  { type: 'vote', ...head, lastIndex: 7, lastTerm: 4 },
  { type: 'preVote', ...head, lastIndex: 7, lastTerm: 4 },
  { type: 'voteResponse', ...head, reject: false },
  { type: 'preVoteResponse', ...head, reject: true },
  { type: 'propose', ...head, entries: [{ ...entry, term: 0, index: 0 }] },
  { type: 'readIndex', ...head, context: 9 },
  { type: 'readIndexResponse', ...head, context: 9, index: 2 ** 32 },
  { type: 'timeoutNow', ...head },
  { type: 'transferLeader', ...head, target: 3 },
];

it('protocol.md shows the actual encoding of each kind of message, and of a frame of bytes', () => {
  expect(hex(encodeMessages(messages))).toBe(shown('messages'));
  expect(decodeMessages(Buffer.from(shown('messages'), 'hex'))).toEqual(messages);
  expect(hex(bytesFrame([text('one'), text('two')]))).toBe(shown('bytes'));
});

it('protocol.md shows the actual encoding of each message of a snapshot transfer', () => {
  const conf = { voters: [1, 2], votersOutgoing: [], learners: [3], learnersNext: [], autoLeave: false };
  const notes = [
    encodeBegin({ index: 8, term: 5, size: 2, conf }, 2),
    encodeReceiverMessage({ type: 'go', offset: 0, windowBytes: 1 << 20 }),
    encodeChunk(text('hi')),
    encodeReceiverMessage({ type: 'written', through: 2 }),
    encodeEnd(),
    encodeReceiverMessage({ type: 'busy' }),
    encodeReceiverMessage({ type: 'done' }),
    encodeReceiverMessage({ type: 'refused', reason: 'no' }),
  ];
  expect(notes.map(hex).join('')).toBe(shown('snapshot'));
});

it('protocol.md lists exactly the close codes that the transport defines', () => {
  const listed = [...page.matchAll(/^\| (1001|4\d{3}) /gm)].map(([, code]) => Number(code));
  expect(listed).toEqual(Object.values(closeCodes));
});
