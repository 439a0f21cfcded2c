import type { LinkFault } from '@coterie/raft';
import type { OpenSocket } from './connection.js';
import { DialError } from './dial.js';

/** The faults of a TLS dial to a plaintext port, or the reverse. */
const otherReasons: ReadonlySet<string | undefined> = new Set(['tls', 'foreign', 'dropped']);

/** OpenSSL's errors for a response that is not TLS. */
const noTls = /^(EPROTO|ERR_SSL_WRONG_VERSION_NUMBER|ERR_SSL_PACKET_LENGTH_TOO_LONG)$/;

/**
 * Dials the listed address, and on a protocol mismatch retries with the other scheme (`ws:` or `wss:`). While a cluster
 * is being secured, a peer may or may not have restarted with TLS yet.
 *
 * @param distrusted called if the certificate was rejected but the plaintext dial succeeded. Otherwise the problem
 *   would stay hidden until TLS is required and the peer is locked out.
 * @throws DialError the more informative of the two
 */
export async function dialEitherWay(
  address: string,
  dial: (address: string) => Promise<OpenSocket>,
  distrusted: (fault: LinkFault) => void,
): Promise<OpenSocket> {
  try {
    return await dial(address);
  } catch (first) {
    if (!(first instanceof DialError) || !otherReasons.has(first.fault?.reason)) throw first;
    const { fault, code = '' } = first;
    const refused = fault?.reason === 'tls' && !noTls.test(code) ? fault : undefined;
    const other = address.replace(/^ws(s?):/i, (_, secure: string) => (secure === '' ? 'wss:' : 'ws:'));
    const socket = await dial(other).catch((second: unknown) => {
      // A TLS-only server gives a plaintext dial no useful error.
      const mute = second instanceof DialError && otherReasons.has(second.fault?.reason);
      throw refused !== undefined && mute ? first : second;
    });
    // A reset may only mean that the peer was stopping.
    if (refused !== undefined && code !== 'ECONNRESET') distrusted(refused);
    return socket;
  }
}
