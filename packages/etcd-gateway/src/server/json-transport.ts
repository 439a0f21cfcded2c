import { createServer, STATUS_CODES, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { Http2ServerRequest, Http2ServerResponse, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import type { Peer } from '@coterie/peer';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { answerAfterHalfClose, discardBody, limitPipelining, Pacer, paceRequests } from '@coterie/system';
import { clearTimeout, coterieVersion, setTimeout } from '@coterie/system';
import type { Backend, Connection } from '../call.js';
import type { Settings } from '../options.js';
import { whyUnhealthy } from '../services/health-service.js';
import { etcdVersion } from '../services/maintenance-service.js';
import type { Routes } from '../services/routes.js';
import { jsonCodec } from '../wire/json-codec.js';
import { etcdError, gatewayError, StatusError } from '../wire/status.js';
import type { Dispatcher } from './dispatcher.js';
import { relay } from './relay.js';

interface Client {
  readonly connection: Connection;
  readonly calls: Set<ServerResponse>;
  /** Runs while there is no call. Traffic does not restart it, so it also ends headers that trickle in. */
  idle: NodeJS.Timeout;
}

const versions = { etcdserver: etcdVersion, etcdcluster: etcdVersion.replace(/\d+$/, '0'), coterie: coterieVersion };

/** The time for the headers of a connection's first request, and for those of each later one. */
const firstRequestMs = 10_000;
const idleMs = 300_000;
/** How long a refusal waits for a stream's body of unknown length, which the client may keep open. */
const openBodyMs = 250;
/** Starts the requests of all gateways. */
const pacer = new Pacer();
const apiPath = /^\/v3(?:alpha|beta)?\/(.*)$/;
const contentType = { 'content-type': 'application/json' };
/** nginx would otherwise buffer the responses. */
const streamHeaders = { ...contentType, 'x-accel-buffering': 'no' };

/** Serves etcd's JSON API, `/version` and `/health` on connections that the listener has accepted. */
export class JsonTransport {
  readonly #server: Server;
  readonly #fallback: Server;
  readonly #routes: Routes;
  readonly #dispatcher: Dispatcher;
  readonly #settings: Settings;
  readonly #connections = new Map<Socket, Client>();
  #closing = false;

  constructor(routes: Routes, dispatcher: Dispatcher, settings: Settings) {
    this.#routes = routes;
    this.#dispatcher = dispatcher;
    this.#settings = settings;
    this.#server = createServer({ keepAliveTimeout: idleMs }, (request, response) => {
      const connection = this.#track(request.socket, response);
      if (connection === undefined) return;
      this.#serve(request, response, connection).catch((error: unknown) => fail(response, dispatcher.statusOf(error)));
    });
    this.#fallback = createServer((request, response) => {
      (async () => settings.fallback?.(request, response))().catch((error: unknown) =>
        fail(response, dispatcher.statusOf(error)),
      );
    });
  }

  accept(socket: Socket, connection: Connection): void {
    const calls = new Set<ServerResponse>();
    const client = { connection, calls, idle: setTimeout(() => socket.destroy(), firstRequestMs) };
    this.#connections.set(socket, client);
    socket.once('close', () => {
      clearTimeout(client.idle);
      this.#connections.delete(socket);
    });
    this.#server.emit('connection', socket);
    paceRequests(socket);
    answerAfterHalfClose(this.#server, socket);
    socket.resume();
  }

  /** Serves an HTTP/2 request through Node's compatibility API, which has all that the gateway's own paths use. */
  acceptStream(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, socket: Socket, connection: Connection): void {
    const request = new Http2ServerRequest(stream, headers, {}, []) as unknown as IncomingMessage;
    const response = new Http2ServerResponse(stream) as unknown as ServerResponse;
    const fallback = this.#settings.fallback && (() => relay(request, response, socket, this.#fallback));
    this.#serve(request, response, connection, fallback).catch((error: unknown) =>
      fail(response, this.#dispatcher.statusOf(error)),
    );
  }

  /** Closes each connection when its calls have ended. */
  close(): void {
    this.#closing = true;
    for (const [socket, { calls }] of this.#connections) if (calls.size === 0) socket.destroySoon();
  }

  async #serve(
    request: IncomingMessage,
    response: ServerResponse,
    connection: Connection,
    fallback = this.#settings.fallback,
  ): Promise<void> {
    await pacer.turn();
    if (request.socket.destroyed) return;
    const [, path = '', query = ''] = /^(?:https?:\/\/[^/?]*)?([^?]*)\??(.*)$/.exec(request.url ?? '') ?? [];
    const name = apiPath.exec(path)?.[1];
    if (name === undefined && path !== '/version' && path !== '/health') {
      if (fallback === undefined) throw gatewayError('NotFound', 'there is no such path');
      await fallback(request, response);
      return;
    }
    if (this.#answerBrowser(request, response)) return;
    if (name !== undefined) this.#call(name, request, response, connection);
    else if (path === '/version') respond(response, 200, versions);
    else await respondWithHealth(response, this.#dispatcher, query);
  }

  /** Returns undefined if the connection is closed. */
  #track(socket: Socket, response: ServerResponse): Connection | undefined {
    const client = this.#connections.get(socket);
    if (client === undefined || socket.destroyed || !limitPipelining(response.req, response)) return undefined;
    clearTimeout(client.idle);
    client.calls.add(response);
    response.once('close', () => {
      client.calls.delete(response);
      if (client.calls.size > 0 || socket.destroyed) return;
      if (this.#closing) socket.destroySoon();
      else client.idle = setTimeout(() => socket.destroy(), idleMs);
    });
    return client.connection;
  }

  /** Applies the origin rules. @returns whether the request was a CORS preflight, which is now answered */
  #answerBrowser({ headers: { origin }, method }: IncomingMessage, response: ServerResponse): boolean {
    if (origin === undefined) return false;
    this.#dispatcher.checkOrigin(origin);
    response.setHeader('access-control-allow-origin', origin).setHeader('vary', 'origin');
    if (method !== 'OPTIONS') return false;
    const allowed = {
      'access-control-allow-methods': 'GET, POST, PUT',
      'access-control-allow-headers': 'authorization, content-type',
    };
    response.writeHead(204, allowed).end();
    return true;
  }

  #call(name: string, request: IncomingMessage, response: ServerResponse, connection: Connection): void {
    const route = this.#routes.get(name) ?? gatewayError('NotFound', 'there is no such call');
    if (route instanceof StatusError) throw route;
    if (request.method !== 'POST' && request.method !== 'PUT') {
      response.setHeader('allow', 'POST, PUT');
      fail(response, gatewayError('Unimplemented', 'the method must be POST or PUT'), 405);
      return;
    }
    const { headers } = request;
    const waitMs = 'stream' in route && headers['content-length'] === undefined ? openBodyMs : undefined;
    this.#dispatcher.serve(route, {
      connection,
      origin: headers.origin,
      codec: jsonCodec,
      source: request,
      sink: response,
      token: headers.authorization ?? headers['grpc-metadata-token']?.toString(),
      requiresLeader: headers['grpc-metadata-hasleader'] === 'true',
      timeout: headers['grpc-timeout']?.toString(),
      // Each response of a stream is one HTTP chunk, which some clients rely on.
      begin: (bytes) => {
        if (response.headersSent) return;
        response.writeHead(200, bytes === undefined ? streamHeaders : { ...contentType, 'content-length': bytes });
      },
      end: (error) => {
        if (error === undefined) response.end();
        else if ('unary' in route || !response.headersSent) fail(response, error, error.httpStatus, waitMs);
        else response.end(errorLine(error));
      },
      expired: () => ('unary' in route ? etcdError('timeout') : undefined),
    });
  }
}

/** etcd 3.6 reports `code`, and earlier releases the other fields. */
function errorLine({ code, httpStatus, message }: StatusError): string {
  const error = { grpc_code: code, http_code: httpStatus, message, http_status: STATUS_CODES[httpStatus], code };
  return `${JSON.stringify({ error })}\n`;
}

/** Serves etcd's `/health` on another HTTP server, such as a metrics port. Other paths go to `next`. */
export function createHealthHandler(
  peer: Peer,
): (request: IncomingMessage, response: ServerResponse, next: () => void) => void {
  const backend = { peer, engine: gatewayHostOf(peer).engine };
  return ({ url = '' }, response, next) => {
    const [path, query = ''] = url.split('?', 2);
    if (path === '/health') respondWithHealth(response, backend, query).catch(() => response.destroy());
    else next();
  };
}

async function respondWithHealth(response: ServerResponse, backend: Backend, query: string): Promise<void> {
  const reason = await whyUnhealthy(backend, new URLSearchParams(query));
  respond(response, reason === undefined ? 200 : 503, { health: String(reason === undefined), reason });
}

function respond(response: ServerResponse, status: number, json: object): void {
  const body = Buffer.from(JSON.stringify(json));
  response.writeHead(status, { ...contentType, 'content-length': body.length });
  // Over HTTP/2, a body would reset the stream.
  response.end(response.req.method === 'HEAD' ? undefined : body);
}

function fail(response: ServerResponse, error: StatusError, status = error.httpStatus, waitMs?: number): void {
  const answer = (): void => {
    if (response.headersSent) response.destroy();
    else respond(response, status, { error: error.message, message: error.message, code: error.code });
  };
  discardBody(response, answer, waitMs);
}
