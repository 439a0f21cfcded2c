import { createServer } from 'node:http2';
import type { Http2Server, IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { clearTimeout, monotonicNow, Pacer, setTimeout } from '@coterie/system';
import type { Connection } from '../call.js';
import type { EtcdLimits } from '../options.js';
import type { Routes } from '../services/routes.js';
import { grpcCodec } from '../wire/grpc-codec.js';
import { gatewayError, StatusError } from '../wire/status.js';
import type { Dispatcher } from './dispatcher.js';
import { waitingCalls, type Channel } from './exchange.js';
import type { JsonTransport } from './json-transport.js';
import { PacedSocket } from './paced-socket.js';

/** The receive windows. Requests are read as they arrive, so a window limits the rate and holds no memory. */
const streamWindowBytes = 2 << 20;
const connectionWindowBytes = 8 << 20;
const headerBytesMax = 16 << 10;
/** How long a stream stays open for its client after the status. */
const lingerMs = 1_000;
/**
 * Node ends a connection and all its calls after 1,000 cancelled streams plus 33 a second. Before that, the gateway
 * asks the client to use a new connection. Open calls continue on the old one, where the limit then does not apply.
 */
const resetsMax = 800;
const resetsPerMs = 30 / 1_000;

/**
 * An open call takes memory even if it waits, so a burst must wait in the client. A connection starts with one stream
 * for this much of the budget. The number doubles whenever calls that may last have taken half of it.
 */
const bytesPerStream = 256 << 10;
/** The concurrent streams that clients expect at least (RFC 9113 §6.5.2). */
const streamsMin = 100;
/** The paths of gRPC and of JSON. */
const lastingCalls = /\/(?:Watch|Lease\/?KeepAlive|Snapshot|Lock|Campaign|Observe)$/i;

const encodings = ['identity', 'deflate', 'gzip'];
const responseHeaders = { ':status': 200, 'content-type': 'application/grpc' };
/** Node would add a date to each response. Its types lack the option. */
const withTrailers = { waitForTrailers: true, sendDate: false };
const ok = { 'grpc-status': '0' };
const ignore = (): void => undefined;

/** Serves gRPC on connections that the listener has accepted, and passes other HTTP/2 requests on. */
export class GrpcTransport {
  readonly #server: Http2Server;
  readonly #routes: Routes;
  readonly #dispatcher: Dispatcher;
  readonly #json: JsonTransport;
  readonly #sessions = new Set<ServerHttp2Session>();
  readonly #pacer = new Pacer();
  readonly #streams: { readonly first: number; readonly max: number };

  constructor(routes: Routes, dispatcher: Dispatcher, limits: Required<EtcdLimits>, json: JsonTransport) {
    this.#json = json;
    this.#routes = routes;
    this.#dispatcher = dispatcher;
    const first = Math.min(limits.streams, Math.max(streamsMin, Math.floor(limits.memoryBytes / bytesPerStream)));
    this.#streams = { first, max: limits.streams };
    this.#server = createServer({
      // In MB. The budget limits responses. Node's own limit would reset new streams without a reason.
      maxSessionMemory: 2 ** 20,
      settings: {
        maxConcurrentStreams: first,
        initialWindowSize: streamWindowBytes,
        maxHeaderListSize: headerBytesMax,
      },
    });
  }

  accept(socket: Socket, connection: Connection): void {
    let session: ServerHttp2Session | undefined;
    let [resets, lastMs] = [0, 0];
    const onReset = (): void => {
      const nowMs = monotonicNow();
      [resets, lastMs] = [Math.max(0, resets - (nowMs - lastMs) * resetsPerMs) + 1, nowMs];
      if (resets > resetsMax) session?.close();
    };
    this.#server.once('session', (opened) => {
      session = opened;
      this.#sessions.add(opened);
      opened.on('error', ignore).once('close', () => this.#sessions.delete(opened));
      let [lasting, streams] = [0, this.#streams.first];
      opened.on('stream', (stream, headers) => {
        stream.on('error', ignore);
        // The client may have cancelled the call in the same packet.
        if (stream.closed || stream.destroyed) return;
        if (headers['content-type']?.startsWith('application/grpc')) this.#serve(stream, headers, connection, lasting);
        else {
          if (!stream.endAfterHeaders) stream.once('finish', () => stopRequests(stream));
          if (headers.expect === '100-continue') stream.additionalHeaders({ ':status': 100 });
          this.#json.acceptStream(stream, headers, socket, connection);
        }
        if (stream.destroyed || !lastingCalls.test(headers[':path'] ?? '')) return;
        stream.once('close', () => lasting--);
        if (++lasting <= streams / 2 || streams === this.#streams.max) return;
        streams = Math.min(2 * streams, this.#streams.max);
        opened.settings({ maxConcurrentStreams: streams });
      });
      opened.setLocalWindowSize(connectionWindowBytes);
    });
    this.#server.emit('connection', new PacedSocket(socket, this.#pacer, onReset));
  }

  /** Tells clients to go away. Each connection closes when its calls have ended. */
  close(): void {
    for (const session of this.#sessions) session.close();
  }

  #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, connection: Connection, lasting: number): void {
    const channel = new GrpcChannel(stream, headers, connection);
    const route = this.#routes.get(headers[':path']) ?? gatewayError('Unimplemented', 'there is no such call');
    const encoding = headers['grpc-encoding']?.toString() ?? 'identity';
    if (route instanceof StatusError) channel.end(route);
    else if (lasting >= Math.max(1, Math.floor((this.#streams.max * 7) / 8)) && waitingCalls.test(route.name)) {
      const text = `the connection has ${lasting} streams and waiting calls (limit streams)`;
      channel.end(gatewayError('unary' in route ? 'ResourceExhausted' : 'Unavailable', text));
    } else if (encodings.includes(encoding)) this.#dispatcher.serve(route, channel);
    else channel.end(gatewayError('Unimplemented', `grpc-encoding must be one of ${encodings.join(', ')}`));
  }
}

class GrpcChannel implements Channel {
  readonly connection: Connection;
  readonly token: string | undefined;
  readonly origin: string | undefined;
  readonly requiresLeader: boolean;
  readonly timeout: string | undefined;
  readonly codec = grpcCodec;
  readonly source: ServerHttp2Stream;
  readonly sink: ServerHttp2Stream;

  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, connection: Connection) {
    this.connection = connection;
    this.token = headers['token']?.toString() ?? headers.authorization;
    this.origin = headers.origin;
    this.requiresLeader = headers['hasleader'] === 'true';
    this.timeout = headers['grpc-timeout']?.toString();
    this.source = this.sink = stream;
  }

  begin(): void {
    if (this.#isOpen() && !this.sink.headersSent) this.sink.respond(responseHeaders, withTrailers);
  }

  end(error: StatusError | undefined): void {
    const stream = this.sink;
    if (!this.#isOpen()) return;
    const status = error === undefined ? ok : trailersOf(error);
    if (!stream.headersSent) {
      stream.respond({ ...responseHeaders, ...status }, { endStream: true });
      stopRequests(stream);
      return;
    }
    stream.once('wantTrailers', () => {
      stream.sendTrailers(status);
      stopRequests(stream);
    });
    stream.end();
  }

  expired(): StatusError {
    return new StatusError('DeadlineExceeded', 'context deadline exceeded');
  }

  #isOpen(): boolean {
    return !this.sink.closed && !this.sink.destroyed;
  }
}

/** Closes a stream whose client keeps sending (RFC 9113 §8.1). An immediate reset can overtake the status. */
function stopRequests(stream: ServerHttp2Stream): void {
  if (stream.readableEnded) return;
  const timer = setTimeout(() => stream.close(), lingerMs);
  stream.resume().once('close', () => clearTimeout(timer));
}

/** The message is percent-encoded UTF-8. */
function trailersOf({ code, message }: StatusError): Record<string, string> {
  const escape = (text: string): string => Buffer.from(text).toString('hex').toUpperCase().replace(/../g, '%$&');
  // Clients limit the size of trailers, and a message can quote the request.
  const text = message.slice(0, 1_024).replace(/[^ -$&-~]+/g, escape);
  return { 'grpc-status': String(code), 'grpc-message': text, 'grpc-accept-encoding': encodings.join() };
}
