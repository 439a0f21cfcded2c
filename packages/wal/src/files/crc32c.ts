/**
 * CRC-32C (Castagnoli), reflected polynomial 0x82f63b78, as in RFC 3720 appendix B.4 and ext4.
 *
 * Slicing by eight: eight table look-ups consume eight bytes a step, so that one step's look-ups do not wait for one
 * another. A native binding wins only above about 1 KiB a call, and most records are smaller. Larger inputs repay the
 * cost of a `DataView`, and are sliced by sixteen.
 */
const polynomial = 0x82f63b78;
const wideBytes = 1_024;

/** Table k (at k * 256) holds the CRC of a byte followed by k zero bytes. */
const tables = buildTables();

function buildTables(): Int32Array {
  const built = new Int32Array(16 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
    built[byte] = crc;
  }
  for (let at = 256; at < built.length; at++) {
    const previous = built[at - 256] as number;
    built[at] = (previous >>> 8) ^ (built[previous & 255] as number);
  }
  return built;
}

/**
 * The CRC-32C of `bytes[start, end)`.
 *
 * @param seed the CRC of what came before, so that `crc32c(b, crc32c(a))` is the CRC of a and b together; default 0
 * @returns an unsigned 32-bit integer
 */
export function crc32c(bytes: Uint8Array, seed = 0, start = 0, end = bytes.length): number {
  const t = tables;
  let crc = ~seed;
  let at = start;
  if (end - start >= wideBytes && end <= bytes.length) {
    at = end - ((end - start) % 16);
    crc = bySixteen(bytes, crc, start, at);
  }
  // The `as number` casts are safe: every table index below is a byte plus the base of its table, and
  // `at + 7 < end <= length`.
  for (const lastStep = end - 8; at <= lastStep; at += 8) {
    const low =
      crc ^
      ((bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24));
    crc =
      (t[1792 + (low & 255)] as number) ^
      (t[1536 + ((low >>> 8) & 255)] as number) ^
      (t[1280 + ((low >>> 16) & 255)] as number) ^
      (t[1024 + (low >>> 24)] as number) ^
      (t[768 + (bytes[at + 4] as number)] as number) ^
      (t[512 + (bytes[at + 5] as number)] as number) ^
      (t[256 + (bytes[at + 6] as number)] as number) ^
      (t[bytes[at + 7] as number] as number);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ (t[(crc ^ (bytes[at] as number)) & 255] as number);
  return ~crc >>> 0;
}

/** Continues an uninverted CRC over a multiple of 16 bytes. */
function bySixteen(bytes: Uint8Array, crc: number, start: number, end: number): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset + start, end - start);
  for (let at = 0, length = end - start; at < length; at += 16) {
    crc =
      ofWord(crc ^ view.getInt32(at, true), 3072) ^
      ofWord(view.getInt32(at + 4, true), 2048) ^
      ofWord(view.getInt32(at + 8, true), 1024) ^
      ofWord(view.getInt32(at + 12, true), 0);
  }
  return crc;
}

/** Looks up four bytes in the four tables from `base`. */
function ofWord(word: number, base: number): number {
  return (
    (tables[base + 768 + (word & 255)] as number) ^
    (tables[base + 512 + ((word >>> 8) & 255)] as number) ^
    (tables[base + 256 + ((word >>> 16) & 255)] as number) ^
    (tables[base + (word >>> 24)] as number)
  );
}
