import { describeThrown } from '@coterie/errors';
import { parseUrl } from '@coterie/system';
import { zoneLengthMax } from '../options/join-options.js';

/** The longest address of a member, in bytes. It bounds the size of records and control messages. */
const urlBytesMax = 1024;

/**
 * Why an address must not be stored in a member's record, as a clause. Every member would dial it.
 *
 * @param check the transport's own check, which throws
 */
export function whyBadUrl(url: unknown, check: (address: string) => void): string | undefined {
  if (typeof url !== 'string' || !parseUrl(url) || /[\s\p{Cc}]/u.test(url))
    return 'is not an address such as ws://10.0.0.1:7001';
  if (Buffer.byteLength(url) > urlBytesMax) return `is longer than ${urlBytesMax} bytes`;
  const { hostname, port } = new URL(url);
  if (hostname === '0.0.0.0' || hostname === '[::]' || port === '0') return 'is an address to listen on, not to dial';
  try {
    check(url);
    return undefined;
  } catch (error) {
    return `is refused by the transport (${error instanceof Error ? error.message : describeThrown(error)})`;
  }
}

/** The address, if a record may hold it. */
export function storableUrl(url: unknown): string | undefined {
  return whyBadUrl(url, () => undefined) === undefined ? (url as string) : undefined;
}

/** Whether two addresses differ at most in spelling, such as a trailing slash. */
export function isSameUrl(a: string, b: string): boolean {
  return a === b || (parseUrl(a)?.href ?? a) === (parseUrl(b)?.href ?? b);
}

export function isZone(zone: unknown): zone is string {
  return typeof zone === 'string' && zone !== '' && zone.length <= zoneLengthMax;
}
