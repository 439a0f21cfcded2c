import { isIP } from 'node:net';
import { CoterieError, invalid } from '@coterie/errors';

/** Whether a host name or address is loopback (RFC 1122 §3.2.1.3, RFC 4291 §2.5.3, RFC 6761 §6.3). */
export function isLoopback(host: string): boolean {
  const bare = host.replace(/^\[|\]$/g, '').toLowerCase();
  if (bare === 'localhost' || bare.endsWith('.localhost')) return true;
  const mapped = bare.startsWith('::ffff:') ? bare.slice(7) : bare;
  if (isIP(mapped) === 4) return mapped.startsWith('127.');
  return bare === '::1' || bare === '0:0:0:0:0:0:0:1';
}

/**
 * Parses a peer's address, `ws://host:port/path` or `wss://…`. It must be loopback unless `insecure` is set.
 *
 * @param argument the argument name to report in the error
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function parsePeerAddress(address: string, insecure = false, argument = 'address'): URL {
  const refuse = (why: string, cause?: unknown): never => {
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message: `${argument}: ${address} ${why}`, argument, cause });
  };
  let url: URL;
  try {
    url = new URL(address);
  } catch (cause) {
    return refuse('is not a URL', cause);
  }
  if (url.protocol !== 'ws:' && url.protocol !== 'wss:') refuse('is neither ws: nor wss:');
  if (url.hostname === '') refuse('has no host');
  if (url.username !== '' || url.password !== '' || url.hash !== '')
    refuse('must not contain a user, password or fragment');
  if (!insecure && !isLoopback(url.hostname))
    refuse('is beyond loopback without authentication: set insecure to allow it');
  return url;
}

/** Like `parsePeerAddress`. A stream can lead anywhere, so with `streams` no address is loopback. */
export function checkDialable(address: string, allowed: boolean, argument: string, streams: object | undefined): void {
  parsePeerAddress(address, allowed, argument);
  if (streams && !allowed) throw invalid(argument, `${address} is not loopback over streams: use wss: or set insecure`);
}

/** A URL's host, without the brackets of an IPv6 address. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '');
}
