import { CoterieError, type Registry } from 'coterie';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { forward, hasBody, NoAnswer } from './forward.js';
import { passOn, Unfit } from './headers.js';
import { RoutedServices } from './routed-services.js';
import type { Route } from './routes.js';
import { stayWithHttp, upgrade, wantsWebSocket } from './upgrade.js';

/** Requests that change nothing, however often they are made. */
const safe: ReadonlySet<string | undefined> = new Set(['GET', 'HEAD', 'OPTIONS']);

/** An HTTP server in front of services. */
export interface Gateway {
  readonly server: http.Server;
  /**
   * Takes nothing new, and answers what is under way. What still goes on after `graceMs`, as WebSockets do, is cut off.
   */
  close(graceMs: number): Promise<void>;
}

/** What the gateway waits for. */
export interface GatewayOptions {
  /** For an instance to begin its answer, in ms. Default 10,000. */
  readonly answerMs?: number;
}

/**
 * Passes requests on to services of a registry: bodies are streamed in both directions, WebSockets pass through, and
 * what an instance did not answer is asked of another one where that is safe.
 */
export function createGateway(
  registry: Registry,
  routes: readonly Route[],
  { answerMs = 10_000 }: GatewayOptions = {},
): Gateway {
  const agents = { 'http:': new http.Agent({ keepAlive: true }), 'https:': new https.Agent({ keepAlive: true }) };
  const services = new RoutedServices(registry, routes);

  async function answer(req: IncomingMessage, res: ServerResponse): Promise<void> {
    if (req.url === '*') {
      // Asked of this server, and of no service (RFC 9110, 9.3.7).
      res.writeHead(204).end();
      return;
    }
    const service = await services.of(req);
    if (service === undefined) {
      refuse(res, 404, 'no service answers this');
      return;
    }
    passOn(req);
    const again = safe.has(req.method) && !hasBody(req);
    // Each try listens to both anew.
    for (const message of [req, res]) message.setMaxListeners(0);
    const left = new AbortController();
    res.once('close', () => left.abort());
    await service.call(
      async (instance, { attempt, signal }) => {
        res.setHeader('x-attempts', attempt);
        const agent = again ? agents[new URL(instance.url).protocol as keyof typeof agents] : undefined;
        // Whoever stays would keep a server open that is about to end.
        const keepAlive = () => res.shouldKeepAlive && server.listening;
        await forward(req, res, { instance, agent, answerMs, signal, keepAlive });
      },
      { idempotent: again, signal: left.signal },
    );
  }

  // Node 26 consumes the body of an upgrade request, so `stayWithHttp` could not put it back. Node 20 has no such
  // option, and leaves the body on the socket.
  const upgrades = { shouldUpgradeCallback: (req: IncomingMessage) => !hasBody(req) } as http.ServerOptions;
  const server = http.createServer(upgrades, (req, res) => {
    answer(req, res).catch((error: unknown) => refuse(res, statusOf(error), String(error)));
  });
  server.on('upgrade', (req: IncomingMessage, client: Duplex, head: Buffer) => {
    if (!wantsWebSocket(req)) {
      stayWithHttp(server, req, client, head);
      return;
    }
    // Clients go away at any time, and an error that nobody hears ends the process.
    client.on('error', () => client.destroy());
    const connect = async () => {
      const service = await services.of(req);
      if (service === undefined) {
        client.end(refusal(404));
        return;
      }
      passOn(req);
      await upgrade(service, { req, client, head, answerMs });
    };
    connect().catch((error: unknown) => client.end(refusal(statusOf(error))));
  });
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  });
  const close = async (graceMs: number): Promise<void> => {
    const cut = setTimeout(() => {
      for (const socket of sockets) socket.destroy();
    }, graceMs);
    await new Promise((closed) => server.close(closed));
    clearTimeout(cut);
    for (const agent of Object.values(agents)) agent.destroy();
    await services.close();
  };
  return { server, close };
}

function statusOf(error: unknown): number {
  if (error instanceof Unfit) return 400;
  if (error instanceof NoAnswer) return 504;
  return error instanceof CoterieError ? 503 : 502;
}

/** For a client that Node does not speak HTTP with any more. */
function refusal(status: number): string {
  const again = status === 503 ? 'retry-after: 1\r\n' : '';
  return `HTTP/1.1 ${status} ${http.STATUS_CODES[status]}\r\n${again}connection: close\r\n\r\n`;
}

function refuse(res: ServerResponse, status: number, why: string): void {
  if (res.headersSent || res.destroyed) {
    res.destroy();
    return;
  }
  if (status === 503) res.setHeader('retry-after', 1);
  res.writeHead(status, { 'content-type': 'text/plain' });
  res.end(`${why}\n`);
}
