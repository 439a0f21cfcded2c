import { once } from 'node:events';
import { request as send, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Http2ServerRequest } from 'node:http2';
import type { Socket } from 'node:net';
import { duplexPair } from 'node:stream';
import type { TLSSocket } from 'node:tls';

/** The most requests in progress. Each connection may have two regardless, so that one cannot shut out the others. */
const relayedMax = 1_024;
const relayed = { total: 0, bySocket: new WeakMap<Socket, number>() };

/** Pseudo-headers, and those of an HTTP/1.1 connection (RFC 9113 §8.2.2). */
const ofOneProtocol = /^(?::.*|connection|expect|keep-alive|proxy-connection|te|transfer-encoding|upgrade)$/;
const headersOf = ({ headers }: IncomingMessage) =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !ofOneProtocol.test(name)));

/**
 * Passes an HTTP/2 request to an HTTP/1.1 server, in memory. The option `fallback` takes handlers for node:http, and
 * some of them, such as Express, crash on the objects of node:http2.
 */
export async function relay(
  request: IncomingMessage,
  response: ServerResponse,
  socket: Socket,
  to: Server,
): Promise<void> {
  // Node closes the response to a cancelled HEAD request only when it is ended.
  request.once('close', () => response.end());
  const count = (change: number): number => {
    relayed.bySocket.set(socket, (relayed.bySocket.get(socket) ?? 0) + change);
    return (relayed.total += change);
  };
  response.once('close', () => count(-1));
  if (count(1) > relayedMax && relayed.bySocket.get(socket)! > 2) return void response.writeHead(503).end();
  const [near, far] = duplexPair();
  const { localAddress, localPort, remoteAddress, remotePort, encrypted, authorized } = socket as Partial<TLSSocket>;
  const getPeerCertificate = (socket as Partial<TLSSocket>).getPeerCertificate?.bind(socket);
  Object.assign(far, { localAddress, localPort, address: () => socket.address() });
  // Handlers of event streams call these. They must not change a connection that other requests share.
  Object.assign(far, { setTimeout: () => far, setNoDelay: () => far, setKeepAlive: () => far });
  to.emit('connection', Object.assign(far, { remoteAddress, remotePort, encrypted, authorized, getPeerCertificate }));
  response.once('close', () => [near, far].map((side) => side.destroy()));
  far.once('close', () => near.push(null));
  // Without a length, Node would send the body of a GET or DELETE unframed.
  const framing = request.headers['content-length'] === undefined && { 'transfer-encoding': 'chunked' };
  const hasBody = !(request as unknown as Http2ServerRequest).stream.endAfterHeaders;
  const headers = { host: request.headers[':authority']?.toString(), ...headersOf(request), ...(hasBody && framing) };
  const sent = send({ method: request.method, path: request.url, headers, createConnection: () => near });
  // The handler may respond first. Node would then close the connection, and stop passing on its `drain`.
  sent.setHeader('connection', 'keep-alive');
  near.on('drain', () => sent.emit('drain'));
  const uploaded = new Promise((resolve) => sent.once('finish', resolve).once('close', resolve));
  request.pipe(sent).on('error', () => undefined);
  const [answer] = (await once(sent, 'response')) as [IncomingMessage];
  answer
    .on('error', (error) => response.destroy(error))
    .once('end', () => void uploaded.then(() => response.end()))
    .pipe(response.writeHead(answer.statusCode!, headersOf(answer)), { end: false });
}
