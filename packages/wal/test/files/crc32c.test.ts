import { describe, expect, it } from 'vitest';
import { crc32c } from '../../src/files/crc32c.js';

const ascii = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Bit by bit, from the definition. */
function slowCrc(bytes: Uint8Array): number {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

describe('crc32c', () => {
  it('gives the published values (RFC 3720 B.4)', () => {
    expect(crc32c(ascii('123456789'))).toBe(0xe3069283);
    expect(crc32c(new Uint8Array(32))).toBe(0x8a9136aa);
    expect(crc32c(new Uint8Array(32).fill(0xff))).toBe(0x62a8ab43);
    expect(crc32c(Uint8Array.from({ length: 32 }, (_, i) => i))).toBe(0x46dd794e);
    expect(crc32c(Uint8Array.from({ length: 32 }, (_, i) => 31 - i))).toBe(0x113fdb5c);
    expect(crc32c(new Uint8Array(0))).toBe(0);
  });

  it('equals the bitwise definition at every length and offset', () => {
    const bytes = Uint8Array.from({ length: 80 }, (_, i) => (i * 151 + 17) & 255);
    for (let start = 0; start < 9; start++) {
      for (let end = start; end <= bytes.length; end++) {
        expect(crc32c(bytes, 0, start, end)).toBe(slowCrc(bytes.subarray(start, end)));
      }
    }
  });

  it('equals the bitwise definition for large inputs, at any alignment and with a seed', () => {
    const all = Uint8Array.from({ length: 1_100 }, (_, i) => (i * i * 151 + (i >> 3)) & 255);
    for (let offset = 0; offset < 5; offset++) {
      const bytes = all.subarray(offset);
      for (let end = 1_020; end < 1_070; end++)
        expect(crc32c(bytes, crc32c(bytes, 0, 0, 3), 3, end)).toBe(slowCrc(bytes.subarray(0, end)));
    }
  });

  it('gives the checksum of the whole when one part’s checksum seeds the next', () => {
    const bytes = Uint8Array.from({ length: 100 }, (_, i) => (i * 7) & 255);
    for (let cut = 0; cut <= bytes.length; cut++) {
      expect(crc32c(bytes.subarray(cut), crc32c(bytes.subarray(0, cut)))).toBe(crc32c(bytes));
    }
  });
});
