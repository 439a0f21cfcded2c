/**
 * Decodes a text file and drops its byte order mark.
 *
 * @returns undefined if it is not UTF-8, or has a NUL: ASCII saved as UTF-16 without that mark is valid UTF-8
 */
export function utf8Text(bytes: Uint8Array): string | undefined {
  if (bytes.includes(0)) return undefined;
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
