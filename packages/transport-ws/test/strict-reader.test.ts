import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeHello, decodeWelcome, encodeWelcome, type Hello } from '../src/wire/hello.js';
import { packer } from '../src/wire/packing.js';
import { StrictReader } from '../src/wire/strict-reader.js';
import { hello } from './ends.js';

const packr = packer();
const edges = [0, 15, 16, 31, 32, 127, 128, 255, 256, 65_535, 65_536];
const length = fc.oneof(fc.constantFrom(...edges), fc.nat(300));

describe('the strict MessagePack reader accepts what msgpackr writes for', () => {
  it.each<[string, fc.Arbitrary<unknown>, (reader: StrictReader) => unknown]>([
    ['numbers', fc.oneof(fc.constantFrom(...edges, 2 ** 32 - 1, 2 ** 32), fc.maxSafeNat()), (r) => r.uint()],
    ['strings', fc.string({ unit: 'grapheme', maxLength: 400 }), (r) => r.text()],
    [
      'long strings',
      length.filter((n) => n < 65_536).map((n) => 'é'.repeat(n >> 1) + 'x'.repeat(n & 1)),
      (r) => r.text(),
    ],
    ['bytes', length.map((n) => new Uint8Array(n)), (r) => r.bin()],
    [
      'arrays',
      length.map((n) => new Array<number>(n).fill(1)),
      (r) => Array.from({ length: r.array() }, () => r.uint()),
    ],
  ])('%s', (_, values, read) => {
    fc.assert(
      fc.property(values, (value) => {
        const packed = new Uint8Array(packr().pack(value));
        const reader = new StrictReader(packed);
        expect(Buffer.compare(packr().pack(read(reader)), packed)).toBe(0);
        reader.end();
      }),
      { numRuns: 300 },
    );
  });
});

describe('the strict MessagePack reader refuses a non-minimal encoding of', () => {
  it.each<[string, number[], (reader: StrictReader) => unknown]>([
    ['a number in 8 bits', [0xcc, 1], (r) => r.uint()],
    ['a number in 16 bits', [0xcd, 0, 255], (r) => r.uint()],
    ['a number in 32 bits', [0xce, 0, 0, 255, 255], (r) => r.uint()],
    ['a number in 64 bits', [0xcf, 0, 0, 0, 1, 0, 0, 0, 0], (r) => r.uint()],
    ['a small number as a float', [0xcb, 0x3f, 0xf0, 0, 0, 0, 0, 0, 0], (r) => r.uint()],
    ['an array', [0xdc, 0, 1, 1], (r) => r.array()],
    ['a string', [0xd9, 1, 0x61], (r) => r.text()],
    ['bytes', [0xc5, 0, 1, 1], (r) => r.bin()],
  ])('%s', (_, bytes, read) => {
    expect(() => read(new StrictReader(Uint8Array.from(bytes)))).toThrow(/shortest form|expected a number/);
  });
});

it('a hello or a welcome with a wrong array length is refused', () => {
  const ends = [
    { id: 1, name: 'a' },
    { id: 2, name: 'b' },
  ] as const;
  const greeting = Buffer.from(hello(ends[0], ends[1] as never, { lane: 'raft' } satisfies Partial<Hello>));
  const none = new Uint8Array();
  const answer = Buffer.from(encodeWelcome({ version: 1, from: ends[1], incarnation: none, proof: none }));
  expect([greeting[0], answer[0]]).toEqual([0x9a, 0x96]);
  expect([decodeHello(greeting).to, decodeWelcome(answer).from]).toEqual([ends[1], ends[1]]);
  greeting[0] = answer[0] = 0x93;
  expect(() => decodeHello(greeting)).toThrow(/expected 10 elements, got 3/);
  expect(() => decodeWelcome(answer)).toThrow(/expected 6 elements, got 3/);
});
