import { CoterieError } from '@coterie/errors';

/**
 * Reads what a `ByteWriter` wrote.
 *
 * The input is untrusted: a read past the end, or a number that is not a safe integer, throws ERR_CORRUPT. So does a
 * non-canonical encoding: with one form per value, corruption is less likely to look like valid data. Returned values
 * are views of the input.
 */
export class ByteReader {
  readonly #bytes: Buffer;
  /** Cached, because each read of it from a typed array calls into V8. */
  readonly #buffer: ArrayBufferLike;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#buffer = bytes.buffer;
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(this.#buffer, bytes.byteOffset, bytes.byteLength);
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    const value = this.#bytes[this.#at];
    if (value === undefined) throw corrupt('it ends too early');
    this.#at++;
    return value;
  }

  /** A byte that is 0 or 1. */
  flag(): boolean {
    const value = this.u8();
    if (value > 1) throw corrupt(`a flag is ${value}`);
    return value === 1;
  }

  u48(): number {
    this.#need(6);
    const value = getU48(this.#bytes, this.#at);
    this.#at += 6;
    return value;
  }

  f64(): number {
    this.#need(8);
    const value = this.#bytes.readDoubleLE(this.#at);
    this.#at += 8;
    return value;
  }

  /** @param max the largest value that makes sense here */
  uint(max = Number.MAX_SAFE_INTEGER): number {
    let value = 0;
    let scale = 1;
    // Eight groups of seven bits hold every safe integer.
    for (let group = 0; group < 8; group++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (byte === 0 && group > 0) throw corrupt('a number is longer than it need be');
        if (value > max) throw corrupt(`the number ${value} is above ${max}`);
        return value;
      }
      scale *= 128;
    }
    throw corrupt('a number has no end');
  }

  int(): number {
    const negative = this.flag();
    const value = this.uint();
    if (negative && value === 0) throw corrupt('a zero has a sign');
    return negative ? -value : value;
  }

  text(maxLength: number): string {
    const length = this.uint(maxLength);
    this.#need(length);
    const start = this.#at;
    this.#at += length;
    return this.#bytes.toString('latin1', start, this.#at);
  }

  /** Returns a view of the input, without a copy. */
  bytes(maxLength: number): Uint8Array {
    const length = this.uint(maxLength);
    this.#need(length);
    const start = this.#at;
    this.#at += length;
    return new Uint8Array(this.#buffer, this.#bytes.byteOffset + start, length);
  }

  /** Returns a view of the remaining input. */
  rest(): Uint8Array {
    const start = this.#at;
    this.#at += this.left;
    return new Uint8Array(this.#buffer, this.#bytes.byteOffset + start, this.#at - start);
  }

  /** @throws CoterieError ERR_CORRUPT when bytes are left */
  end(): void {
    if (this.left !== 0) throw corrupt(`${this.left} bytes are left behind its end`);
  }

  #need(length: number): void {
    if (length > this.left) throw corrupt(`${length} bytes are wanted and ${this.left} are left`);
  }
}

/** The only error that decoding throws. */
export function corrupt(what: string): CoterieError {
  return new CoterieError('ERR_CORRUPT', { message: `the bytes are damaged or of an unknown format: ${what}` });
}

/** The counterpart of `putU48`. */
export function getU48(bytes: Uint8Array, at: number): number {
  const high = bytes[at]! * 0x100 + bytes[at + 1]!;
  const low = bytes[at + 2]! * 0x1_00_00_00 + bytes[at + 3]! * 0x1_00_00 + bytes[at + 4]! * 0x1_00 + bytes[at + 5]!;
  return high * 0x1_0000_0000 + low;
}
