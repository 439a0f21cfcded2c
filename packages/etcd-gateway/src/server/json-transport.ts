import { createServer, STATUS_CODES, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { clearTimeout, setTimeout } from '@coterie/system';
import type { Connection } from '../call.js';
import type { Settings } from '../options.js';
import type { HealthService } from '../services/health-service.js';
import { etcdVersion } from '../services/maintenance-service.js';
import type { Route } from '../services/routes.js';
import { unimplementedCalls } from '../services/unimplemented.js';
import { jsonDocuments } from '../wire/json-documents.js';
import { fromJson, toJson } from '../wire/json-mapping.js';
import { schemaOf, type MethodSchema } from '../wire/schema.js';
import { etcdError, gatewayError, StatusError } from '../wire/status.js';
import type { CallHead, Dispatcher } from './dispatcher.js';
import { Outbox } from './outbox.js';

type JsonRoute = Route & MethodSchema;

/** The release of this package. A bundle has no package.json to read it from, so a test keeps the two equal. */
const coterieVersion = '0.4.0';
const versions = { etcdserver: etcdVersion, etcdcluster: etcdVersion.replace(/\d+$/, '0'), coterie: coterieVersion };

/** A connection without a streaming call is closed after this long without traffic. */
const idleMs = 300_000;
const apiPath = /^\/v3(?:alpha|beta)?\/(.*)$/;
const timeoutUnitsMs: Partial<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };
const contentType = { 'content-type': 'application/json' };

/** Serves etcd's JSON API, `/version` and `/health` over HTTP/1.1, on connections that the listener has accepted. */
export class JsonTransport {
  readonly #server: Server;
  readonly #routes = new Map<string, JsonRoute | StatusError>();
  readonly #dispatcher: Dispatcher;
  readonly #health: HealthService;
  readonly #settings: Settings;
  readonly #connections = new Map<Socket, { readonly connection: Connection; readonly calls: Set<ServerResponse> }>();
  #closing = false;

  constructor(routes: readonly Route[], dispatcher: Dispatcher, health: HealthService, settings: Settings) {
    this.#dispatcher = dispatcher;
    this.#health = health;
    this.#settings = settings;
    for (const { path, error } of unimplementedCalls()) if (path !== '') this.#routes.set(path, error);
    for (const route of routes)
      for (const path of route.paths) this.#routes.set(path, { ...route, ...schemaOf(route.name) });
    this.#server = createServer({ keepAliveTimeout: idleMs }, (request, response) => {
      this.#serve(request, response).catch((error: unknown) => fail(request, response, dispatcher.statusOf(error)));
    });
    this.#server.timeout = idleMs;
  }

  accept(socket: Socket, connection: Connection): void {
    const calls = new Set<ServerResponse>();
    this.#connections.set(socket, { connection, calls });
    socket.once('close', () => {
      this.#connections.delete(socket);
      // Node does not notify a pipelined response that still waits for the socket, so its stream would never end.
      for (const response of calls) if (response.socket === null) response.emit('close');
    });
    this.#server.emit('connection', socket);
    socket.resume();
  }

  /** Closes each connection when its calls have ended. */
  close(): void {
    this.#closing = true;
    for (const [socket, { calls }] of this.#connections) if (calls.size === 0) socket.destroySoon();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const connection = this.#track(request.socket, response);
    const [, path = '', query = ''] = /^([^?]*)\??(.*)$/.exec(request.url ?? '') ?? [];
    const name = apiPath.exec(path)?.[1];
    if (name === undefined && path !== '/version' && path !== '/health') {
      if (this.#settings.fallback === undefined) throw gatewayError('NotFound', 'there is no such path');
      await this.#settings.fallback(request, response);
      return;
    }
    if (this.#answerBrowser(request, response)) return;
    if (name !== undefined) await this.#call(name, request, response, connection);
    else if (path === '/version') respond(response, 200, versions);
    else await respondWithHealth(response, this.#health, query);
  }

  #track(socket: Socket, response: ServerResponse): Connection {
    const state = this.#connections.get(socket);
    if (state === undefined) throw etcdError('stopped');
    state.calls.add(response);
    response.once('close', () => {
      state.calls.delete(response);
      if (state.calls.size === 0 && this.#closing) socket.destroySoon();
    });
    // Only pipelining can reach this limit.
    if (state.calls.size > this.#settings.limits.streams) throw etcdError('tooManyRequests');
    return state.connection;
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

  async #call(name: string, request: IncomingMessage, response: ServerResponse, connection: Connection): Promise<void> {
    const route = this.#routes.get(name) ?? gatewayError('NotFound', 'there is no such call');
    if (route instanceof StatusError) throw route;
    if (request.method !== 'POST' && request.method !== 'PUT') {
      response.setHeader('allow', 'POST, PUT');
      fail(request, response, gatewayError('Unimplemented', 'the method must be POST or PUT'), 405);
      return;
    }
    const {
      authorization,
      origin,
      'grpc-metadata-token': token,
      'grpc-metadata-hasleader': hasLeader,
    } = request.headers;
    const timeoutMs = timeoutOf(request.headers['grpc-timeout']?.toString());
    const head: CallHead = {
      connection,
      origin,
      token: authorization ?? token?.toString(),
      requiresLeader: hasLeader === 'true',
      onGone: (listener) => {
        const timer = timeoutMs === undefined ? undefined : setTimeout(listener, timeoutMs);
        response.once('close', listener).once('close', () => clearTimeout(timer));
        if (request.socket.destroyed) listener();
      },
    };
    const requests = this.#requestsOf(route, request);
    if ('stream' in route) {
      await this.#stream(route, requests, response, head);
      return;
    }
    let message: object | undefined;
    for await (const each of requests) {
      if (message !== undefined) throw gatewayError('InvalidArgument', 'the body has more than one JSON object');
      message = each;
    }
    const result = await this.#dispatcher.unary(route.unary, message ?? fromJson(route.request, {}), head);
    respond(response, 200, toJson(route.response, result));
  }

  async *#requestsOf(route: JsonRoute, request: IncomingMessage): AsyncGenerator<object, void> {
    // Destroying the request would close the socket before an error is sent.
    const body = request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
    // Base64 adds a third.
    for await (const json of jsonDocuments(body, this.#settings.limits.requestBytes * 1.5))
      yield fromJson(route.request, json);
  }

  /** Each response is one line and one HTTP chunk, which some clients rely on. */
  async #stream(
    route: Extract<JsonRoute, { stream: unknown }>,
    requests: AsyncIterable<object>,
    response: ServerResponse,
    head: CallHead,
  ): Promise<void> {
    response.setTimeout(0).setHeader('content-type', contentType['content-type']);
    const outbox = new Outbox(
      response,
      (message) => `${JSON.stringify({ result: toJson(route.response, message) })}\n`,
    );
    const error = await this.#dispatcher.stream(route.stream, { requests, outbox }, head);
    if (error === undefined) response.end();
    else if (!response.headersSent) throw error;
    else {
      // etcd 3.6 reports `code`, and earlier releases the other fields.
      const { code, httpStatus, message } = error;
      const fields = { grpc_code: code, http_code: httpStatus, message, http_status: STATUS_CODES[httpStatus], code };
      response.end(`${JSON.stringify({ error: fields })}\n`);
    }
  }
}

/** Answers `/health`. */
export async function respondWithHealth(response: ServerResponse, health: HealthService, query: string): Promise<void> {
  const reason = await health.whyUnhealthy(new URLSearchParams(query));
  respond(response, reason === undefined ? 200 : 503, { health: String(reason === undefined), reason });
}

/** Parses gRPC's format for a timeout, such as `1500m`. */
function timeoutOf(header: string | undefined): number | undefined {
  if (header === undefined) return undefined;
  const unitMs = /^\d{1,8}\D$/.test(header) ? timeoutUnitsMs[header.slice(-1)] : undefined;
  if (unitMs !== undefined) return Number.parseInt(header, 10) * unitMs;
  throw gatewayError('InvalidArgument', 'Grpc-Timeout must be up to 8 digits and a unit, such as 5S or 500m');
}

function respond(response: ServerResponse, status: number, json: object): void {
  const body = Buffer.from(JSON.stringify(json));
  response.writeHead(status, { ...contentType, 'content-length': body.length }).end(body);
}

function fail(request: IncomingMessage, response: ServerResponse, error: StatusError, status = error.httpStatus): void {
  // A client that is still sending reads the error only after its body was consumed.
  request.resume();
  if (response.headersSent) response.destroy();
  else respond(response, status, { error: error.message, message: error.message, code: error.code });
}
