import { CoterieError } from '@coterie/errors';

/** @throws CoterieError ERR_PROTOCOL always */
export function malformed(what: string, cause?: unknown): never {
  throw new CoterieError('ERR_PROTOCOL', { message: `malformed frame: ${what}`, cause });
}

/** Requires the shortest form, so that each value has one encoding. */
function atLeast(least: number, value: number): number {
  return value < least ? malformed(`${value} is not in its shortest form`) : value;
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

/**
 * Reads the subset of MessagePack that the frames use, and rejects the rest. The subset is arrays, non-negative safe
 * integers, booleans, nil, bin and str, each in its shortest form.
 *
 * msgpackr is not used for reading, because the input is untrusted. A general decoder builds whatever the bytes ask for
 * before it can be validated: dates, regular expressions, errors, and classes that the application registered with
 * `addExtension`. Here, allocation is bounded by the frame's length.
 */
export class StrictReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** The number of elements that follow; each takes at least one byte, so a length beyond the frame is refused here. */
  array(): number {
    const token = this.#token();
    let length: number;
    if ((token & 0xf0) === 0x90) length = token & 0x0f;
    else if (token === 0xdc) length = atLeast(0x10, this.#bytes.readUInt16BE(this.#take(2)));
    else if (token === 0xdd) length = atLeast(0x1_0000, this.#bytes.readUInt32BE(this.#take(4)));
    else malformed(`expected an array, got 0x${token.toString(16)} at byte ${this.#at - 1}`);
    if (length > this.#bytes.length - this.#at) malformed(`an array of ${length} elements exceeds the frame`);
    return length;
  }

  /** Reads the header of an array that must have exactly this length. */
  tuple(length: number): void {
    const found = this.array();
    if (found !== length) malformed(`expected ${length} elements, got ${found}`);
  }

  uint(): number {
    const token = this.#token();
    if (token < 0x80) return token;
    if (token === 0xcc) return atLeast(0x80, this.#token());
    if (token === 0xcd) return atLeast(0x100, this.#bytes.readUInt16BE(this.#take(2)));
    if (token === 0xce) return atLeast(0x1_0000, this.#bytes.readUInt32BE(this.#take(4)));
    // msgpackr packs numbers beyond 32 bits as float64, which holds every safe integer exactly.
    if (token === 0xcb) return atLeast(0x1_0000_0000, this.#safe(this.#bytes.readDoubleBE(this.#take(8))));
    return malformed(`expected a number, got 0x${token.toString(16)} at byte ${this.#at - 1}`);
  }

  bool(): boolean {
    const token = this.#token();
    if (token !== 0xc2 && token !== 0xc3) malformed(`expected a boolean, got 0x${token.toString(16)}`);
    return token === 0xc3;
  }

  /** Consumes the next value if it is nil, and returns whether it was. */
  nil(): boolean {
    if (this.#bytes[this.#at] !== 0xc0) return false;
    this.#at++;
    return true;
  }

  /** Returns a view of the frame. It is a plain Uint8Array, so that `slice` copies; a Buffer's `slice` does not. */
  bin(): Uint8Array {
    const token = this.#token();
    let length: number;
    if (token === 0xc4) length = this.#token();
    else if (token === 0xc5) length = atLeast(0x100, this.#bytes.readUInt16BE(this.#take(2)));
    else if (token === 0xc6) length = atLeast(0x1_0000, this.#bytes.readUInt32BE(this.#take(4)));
    else malformed(`expected bytes, got 0x${token.toString(16)} at byte ${this.#at - 1}`);
    return this.#view(length);
  }

  text(): string {
    const token = this.#token();
    let length: number;
    if ((token & 0xe0) === 0xa0) length = token & 0x1f;
    else if (token === 0xd9) length = atLeast(0x20, this.#token());
    else if (token === 0xda) length = atLeast(0x100, this.#bytes.readUInt16BE(this.#take(2)));
    else malformed(`expected text, got 0x${token.toString(16)} at byte ${this.#at - 1}`);
    try {
      return utf8.decode(this.#view(length));
    } catch (cause) {
      return malformed('ill-formed UTF-8', cause);
    }
  }

  end(): void {
    if (this.#at !== this.#bytes.length) malformed(`${this.#bytes.length - this.#at} bytes after the end`);
  }

  #token(): number {
    const token = this.#bytes[this.#at];
    if (token === undefined) malformed('it ends too early');
    this.#at++;
    return token;
  }

  /** Skips `length` bytes and returns their offset. */
  #take(length: number): number {
    const from = this.#at;
    if (length > this.#bytes.length - from) malformed('it ends too early');
    this.#at = from + length;
    return from;
  }

  #view(length: number): Uint8Array {
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + this.#take(length), length);
  }

  #safe(value: number): number {
    if (!Number.isSafeInteger(value) || value < 0 || Object.is(value, -0)) malformed(`${value} is not a safe index`);
    return value;
  }
}
