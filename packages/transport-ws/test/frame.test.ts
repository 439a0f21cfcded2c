import { CoterieError } from '@coterie/errors';
import type { Message } from '@coterie/raft';
import fc from 'fast-check';
import { unpack } from 'msgpackr';
import { describe, expect, it } from 'vitest';
import { decodeMessages, encodeMessages } from '../src/wire/frame.js';
import { message } from './message-arbitrary.js';

describe('encodeMessages and decodeMessages', () => {
  it('round-trip messages as plain objects', () => {
    fc.assert(
      fc.property(fc.array(message, { maxLength: 12 }), (messages) => {
        const decoded = decodeMessages(encodeMessages(messages));
        expect(decoded).toStrictEqual(messages);
      }),
      { numRuns: 500 },
    );
  });

  it('write MessagePack positional arrays that any decoder reads', () => {
    const data = Uint8Array.of(1, 2, 3);
    const frame = encodeMessages([
      {
        type: 'append',
        group: 0,
        from: 1,
        to: 2,
        term: 3,
        prevIndex: 2 ** 40,
        prevTerm: 2,
        commit: 4,
        entries: [{ term: 3, index: 2 ** 40 + 1, kind: 'conf', data }],
      },
      { type: 'timeoutNow', group: 0, from: 1, to: 2, term: 3 },
    ]);
    expect(unpack(frame)).toEqual([
      1,
      [0, 0, 1, 2, 3, 2 ** 40, 2, 4, [[3, 2 ** 40 + 1, 1, Buffer.from(data)]]],
      [11, 0, 1, 2, 3],
    ]);
  });

  it('round-trip 3 MiB of entry data, and later frames do not overwrite earlier ones', () => {
    const large = Uint8Array.from({ length: 3 << 20 }, (_, i) => (i * 13) & 0xff);
    const propose = (data: Uint8Array): Message => ({
      type: 'propose',
      group: 0,
      from: 1,
      to: 2,
      term: 1,
      entries: [{ term: 0, index: 0, kind: 'normal', data }],
    });
    const frames = [large, Uint8Array.of(7), large, new Uint8Array(5000).fill(9)].map((data) =>
      encodeMessages([propose(data)]),
    );
    const sizes = frames.map((frame) => {
      const [decoded] = decodeMessages(frame);
      return decoded?.type === 'propose' ? [decoded.entries[0]?.data.length, decoded.entries[0]?.data[0]] : undefined;
    });
    expect(sizes).toEqual([
      [large.length, 0],
      [1, 7],
      [large.length, 0],
      [5000, 9],
    ]);
    const [first] = decodeMessages(frames[0] ?? new Uint8Array());
    expect(first?.type === 'propose' && Buffer.compare(first.entries[0]?.data ?? Buffer.of(), large)).toBe(0);
  });

  it('do not copy entry data when decoding', () => {
    const data = new Uint8Array(100).fill(1);
    const frame = encodeMessages([
      { type: 'propose', group: 0, from: 1, to: 2, term: 1, entries: [{ term: 0, index: 0, kind: 'normal', data }] },
    ]);
    const [decoded] = decodeMessages(frame);
    expect(decoded?.type === 'propose' && decoded.entries[0]?.data.buffer === frame.buffer).toBe(true);
  });

  it('refuse a frame over the size limit before parsing it', () => {
    const frame = encodeMessages([{ type: 'timeoutNow', group: 0, from: 1, to: 2, term: 3 }]);
    expect(decodeMessages(frame, { maxBytes: frame.length })).toHaveLength(1);
    expect(() => decodeMessages(frame, { maxBytes: frame.length - 1 })).toThrow(
      expect.objectContaining({ code: 'ERR_PROTOCOL' }),
    );
  });
});

/** The result of decoding malformed bytes: messages, or the only allowed error. */
function decodeHostile(bytes: Uint8Array): 'messages' | 'refused' {
  try {
    for (const decoded of decodeMessages(bytes)) expect(typeof decoded.type).toBe('string');
    return 'messages';
  } catch (error) {
    if (error instanceof CoterieError && error.code === 'ERR_PROTOCOL') return 'refused';
    throw error;
  }
}

describe('decodeMessages, given malformed input,', () => {
  it.each([
    ['an empty frame', []],
    ['a frame without a format version', [0x90]],
    ['an unknown format version', [0x91, 2]],
    ['an array that claims four billion elements', [0xdd, 0xff, 0xff, 0xff, 0xff]],
    ['a map in place of the array', [0x81, 1, 2]],
    ['an unknown kind of message', [0x92, 1, 0x95, 12, 0, 1, 2, 3]],
    ['a message with an element too many', [0x92, 1, 0x96, 11, 0, 1, 2, 3, 4]],
    ['a message with an element too few', [0x92, 1, 0x94, 11, 0, 1, 2]],
    ['a negative number', [0x92, 1, 0x95, 11, 0, 1, 2, 0xff]],
    ['a fraction', [0x92, 1, 0x95, 11, 0, 1, 2, 0xcb, 0x3f, 0xe0, 0, 0, 0, 0, 0, 0]],
    ['NaN', [0x92, 1, 0x95, 11, 0, 1, 2, 0xcb, 0x7f, 0xf8, 0, 0, 0, 0, 0, 0]],
    ['an unsafe integer', [0x92, 1, 0x95, 11, 0, 1, 2, 0xcf, 0, 0x20, 0, 0, 0, 0, 0, 0]],
    ['bytes after the end', [0x92, 1, 0x95, 11, 0, 1, 2, 3, 0]],
    ['a string in place of a number', [0x92, 1, 0x95, 11, 0, 1, 2, 0xa1, 0x61]],
    ['a MessagePack extension', [0x92, 1, 0xd7, 0xff, 0, 0, 0, 0, 0, 0, 0, 1]],
    ['data longer than the frame', [0x92, 1, 0x96, 8, 0, 1, 2, 3, 0x91, 0x94, 0, 0, 0, 0xc6, 0x7f, 0xff, 0xff, 0xff]],
    ['ten thousand nested arrays', Array.from({ length: 10_000 }, () => 0x91)],
  ])('refuses %s', (_, bytes) => {
    expect(decodeHostile(Uint8Array.from(bytes))).toBe('refused');
  });

  it('refuses every proper prefix of a frame', () => {
    for (const messages of fc.sample(fc.array(message, { minLength: 1, maxLength: 3 }), { numRuns: 30, seed: 11 })) {
      const frame = encodeMessages(messages);
      for (let length = 0; length < frame.length; length++)
        expect(decodeHostile(frame.subarray(0, length))).toBe('refused');
    }
  });
});
