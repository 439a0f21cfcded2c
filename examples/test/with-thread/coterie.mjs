import net from 'node:net';
import { freePort } from '@coterie/examples/free-ports';
import { openPeer as openAsGiven } from 'coterie';

export * from 'coterie';

/**
 * A peer with a thread cannot share the application's server. It gets a port of its own, and the server forwards its
 * WebSocket connections there.
 *
 * @param {import('coterie').PeerOptions} options
 */
export async function openPeer(options) {
  const server = options.listen?.server;
  const listen = server === undefined ? options.listen : { port: await freePort() };
  const peer = await openAsGiven({ ...options, listen, thread: true });
  server?.on('upgrade', (request, socket, head) => {
    const target = net.connect({ port: listen?.port ?? 0, host: '127.0.0.1', noDelay: true });
    const headers = Object.entries(request.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    target.write(`GET / HTTP/1.1\r\n${headers.join('')}\r\n`);
    target.write(head);
    socket.pipe(target).pipe(socket);
    socket.on('error', () => undefined).on('close', () => target.destroy());
    target.on('error', () => undefined).on('close', () => socket.destroy());
  });
  if (peer.status().thread === true) console.error(`${peer.name} has an engine thread`);
  return peer;
}
