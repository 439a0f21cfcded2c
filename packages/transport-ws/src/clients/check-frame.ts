import { malformed } from '../wire/strict-reader.js';

/** The most values in a client's frame. An array, map or byte string counts as four. Real frames have half as many. */
const frameValues = 1 << 20;
/** The most fields of an object. */
const fieldsMax = 256;

/** The bytes after the tokens 0xca to 0xd3, which are numbers. */
const numberBytes = [4, 8, 1, 2, 4, 8, 1, 2, 4, 8];

/**
 * Checks a MessagePack frame before it is decoded. One byte can decode to an object of 60 bytes, and an extension to
 * anything, such as a cyclic structure.
 *
 * @throws CoterieError ERR_PROTOCOL; RangeError if the frame ends inside a length
 */
export function checkFrame(frame: Buffer): void {
  let at = 0;
  const length = (bytes: number): number => frame.readUIntBE((at += bytes) - bytes, bytes);
  const skip = (bytes: number): number => (at += bytes);
  // Elements count when they are announced, because the decoder allocates an array before it reads them.
  for (let values = 0; at < frame.length;) {
    const token = frame[at++]!;
    if (token < 0x80 || token >= 0xe0 || token === 0xc0 || token === 0xc2 || token === 0xc3) continue;
    if (token < 0x90) values += 3 + 2 * (token & 0x0f);
    else if (token < 0xa0) values += 3 + (token & 0x0f);
    else if (token < 0xc0) skip(token & 0x1f);
    else if (token >= 0xca && token <= 0xd3) skip(numberBytes[token - 0xca]!);
    else if (token >= 0xd9 && token <= 0xdb) skip(length(1 << (token - 0xd9)));
    else if (token === 0xdc || token === 0xdd) values += 3 + length(2 << (token - 0xdc));
    else if (token >= 0xde) {
      const fields = length(2 << (token - 0xde));
      if (fields > fieldsMax) malformed(`an object has more than ${fieldsMax} fields (limit frameValues)`);
      values += 3 + 2 * fields;
    } else if (token >= 0xc4 && token <= 0xc6) {
      skip(length(1 << (token - 0xc4)));
      values += 3;
    }
    // The only extension in use is msgpackr's `undefined`.
    else if (token !== 0xd4 || length(2) !== 0) malformed('it has a MessagePack extension');
    if (values > frameValues) malformed(`it has more than ${frameValues} values (limit frameValues)`);
  }
}
