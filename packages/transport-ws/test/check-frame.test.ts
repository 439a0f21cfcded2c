import { Packr } from 'msgpackr';
import { expect, it } from 'vitest';
import { checkFrame } from '../src/clients/check-frame.js';

const packr = new Packr({ useRecords: false, moreTypes: false });
const check = (value: unknown) => (): void => checkFrame(packr.pack(value));

it('the frame check refuses MessagePack extensions, but not payload bytes that look like one', () => {
  // 0xd4 would begin an extension if it were read as a token.
  const lengths = [0, 10, 100, 1_000, 100_000];
  const values = [
    ...lengths.flatMap((length) => ['\u0514'.repeat(length), Buffer.alloc(length, 0xd4), new Array(length).fill(1)]),
    0xd4,
    0xd4d4,
    0xd4d4d4d4,
    -44,
    -11_052,
    -724_249_388,
    0xd4d4d4d4d4d4,
    0xd4d4d4d4d4d4d4n,
    0.5,
    NaN,
    null,
    undefined,
    true,
    false,
    { a: { b: undefined } },
  ];
  expect(check(values)).not.toThrow();
  for (const value of values) expect(check([value, new Date(0)])).toThrow('extension');
});

it('the frame check accepts 62,000 pull messages, the fullest frame that a real client sends', () => {
  expect(check(new Array(62_000).fill({ kind: 'pull', id: 1 }))).not.toThrow();
});

it('the frame check refuses a frame that would decode to too many values or fields', () => {
  expect(check(new Array(300_000).fill({}))).toThrow('limit frameValues');
  expect(check(Object.fromEntries(Array.from({ length: 257 }, (_, at) => [at, 0])))).toThrow('256 fields');
  expect(() => checkFrame(Buffer.from([0xdd, 1, 0, 0, 0]))).toThrow('limit frameValues');
});
