import type { LinkFault } from '@coterie/raft';
import type { OpenSocket } from './connection.js';
import { DialError } from './dial.js';

/** How a dial ends that spoke TLS to one that does not, or the other way round. */
const otherReasons: ReadonlySet<string | undefined> = new Set(['tls', 'foreign', 'dropped']);

/** How OpenSSL takes the answer of a server that speaks no TLS. */
const noTls = /^(EPROTO|ERR_SSL_WRONG_VERSION_NUMBER|ERR_SSL_PACKET_LENGTH_TOO_LONG)$/;

/**
 * While a cluster is being secured, a peer may have been started again since the list was written, or not yet: it is
 * dialled as the list says, and then the other way, with TLS or without.
 *
 * @param distrusted told of a certificate that was refused, although the peer could be had without TLS: nobody would
 *   hear of it before the cluster is secured, and the peer out of it
 * @throws DialError the one that says more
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
      // A server that takes nothing but TLS has no more to say to who comes without.
      const mute = second instanceof DialError && otherReasons.has(second.fault?.reason);
      throw refused !== undefined && mute ? first : second;
    });
    // One that hangs up may have been stopping.
    if (refused !== undefined && code !== 'ECONNRESET') distrusted(refused);
    return socket;
  }
}
