import { isLoopback, parsePeerAddress } from '@coterie/transport-ws';

/**
 * Decides which advertised addresses a client may dial. Its credentials and data never travel less safely than on the
 * addresses that it was given.
 *
 * @param given valid URLs
 * @param insecure the client's `cluster.insecure`
 */
export function followPolicy(given: readonly string[], insecure: boolean): (url: string) => boolean {
  const urls = given.map((url) => new URL(url));
  const allowsPlain = urls.some(({ protocol }) => protocol === 'ws:');
  // Seen from another machine, a member's loopback address is some other process.
  const allowsLoopback = urls.some(({ hostname }) => isLoopback(hostname));
  return (advertised) => {
    let url: URL;
    try {
      url = parsePeerAddress(advertised, true);
    } catch {
      return false;
    }
    const local = isLoopback(url.hostname);
    if (local && !allowsLoopback) return false;
    return url.protocol === 'wss:' || (allowsPlain && (local || insecure));
  };
}
