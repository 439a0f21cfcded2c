import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Server, Socket } from 'node:net';
import { tryHostPeer } from '@coterie/peer';
import { readEndpoint } from '@coterie/transport-ws/local';
// eslint-disable-next-line coterie/package-borders -- no option makes a host use its socket within one thread
import { ownDials } from '../../../transport-ws/src/local/local-server.js';

/**
 * A host that does not recognize this thread's dials, like one in another process. Its workers' calls are therefore
 * packed and sent through the socket. A second copy of the library would do that too, but escape the tests' spies.
 */
export const trySeparateHost: typeof tryHostPeer = async (options, signal) => {
  const peer = await tryHostPeer(options, signal);
  if (peer === undefined) return undefined;
  const { address } = readEndpoint(options.dataDir);
  const accepted = (message: unknown): void => {
    const bound = (message as { socket: Socket & { server: Server } }).socket.server.address();
    if (typeof bound === 'string' && bound.endsWith(address)) ownDials.clear();
  };
  const stop = (): void => void unsubscribe('net.server.socket', accepted);
  subscribe('net.server.socket', accepted);
  peer.closed.then(stop, stop);
  return peer;
};
