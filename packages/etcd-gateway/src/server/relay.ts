import { once } from 'node:events';
import { request as send, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Http2ServerRequest } from 'node:http2';
import type { Socket } from 'node:net';
import { duplexPair } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { limitPipelining } from '@coterie/system';

/** Pseudo-headers, and those of an HTTP/1.1 connection (RFC 9113 §8.2.2). */
const ofOneProtocol = /^(?::.*|connection|keep-alive|proxy-connection|te|transfer-encoding|upgrade)$/;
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
  if (!limitPipelining({ socket }, response)) return;
  const [near, far] = duplexPair();
  const { remoteAddress, remotePort, encrypted, authorized } = socket as Partial<TLSSocket>;
  const getPeerCertificate = (socket as Partial<TLSSocket>).getPeerCertificate?.bind(socket);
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
  request.pipe(sent).on('error', () => undefined);
  const [answer] = (await once(sent, 'response')) as [IncomingMessage];
  // An unread body would hold memory outside the gateway's budget.
  request.unpipe(sent).resume();
  answer
    .on('error', (error) => response.destroy(error))
    .pipe(response.writeHead(answer.statusCode!, headersOf(answer)));
}
