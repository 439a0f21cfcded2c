import { CoterieError } from '@coterie/errors';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostAndPort, type Address } from './addresses.js';

/** Answers a request, or calls `next` if the path is not its own. */
export type HttpHandler = (request: IncomingMessage, response: ServerResponse, next: () => void) => unknown;

/** Scrapers and probes need few connections. The limit keeps file descriptors free for the store. */
const connectionsMax = 512;

/** Offers a request to each handler in turn, and answers 404 if none takes it. */
function dispatch(handlers: readonly HttpHandler[], request: IncomingMessage, response: ServerResponse): void {
  const [handler, ...rest] = handlers;
  if (handler === undefined) response.writeHead(404, { 'content-type': 'text/plain' }).end('not found\n');
  else handler(request, response, () => dispatch(rest, request, response));
}

/** The server on an `--http` address. It binds before the member opens, so that a taken port changes nothing. */
export class HttpListener {
  readonly #server: Server;
  readonly #handlers: HttpHandler[] = [];

  private constructor() {
    this.#server = createServer((request, response) => {
      if (this.#handlers.length > 0) dispatch(this.#handlers, request, response);
      // Replaying a long log must not look like a dead process to a liveness probe.
      else response.writeHead(/^\/livez\b/.test(request.url ?? '') ? 200 : 503).end('starting\n');
    });
    this.#server.maxConnections = connectionsMax;
  }

  /** @throws CoterieError ERR_LISTEN */
  static async open(origin: string, address: Address): Promise<HttpListener> {
    const listener = new HttpListener();
    try {
      await once(listener.#server.listen(address), 'listening');
    } catch (cause) {
      const message = `${origin} cannot listen on ${hostAndPort(address)}: ${(cause as Error).message}`;
      throw new CoterieError('ERR_LISTEN', { message, cause });
    }
    // A failed accept, such as EMFILE, affects only that connection.
    listener.#server.on('error', () => undefined);
    return listener;
  }

  get address(): Address {
    const { address: host, port } = this.#server.address() as AddressInfo;
    return { host, port };
  }

  /** Adds handlers after the existing ones. */
  mount(...handlers: readonly HttpHandler[]): void {
    this.#handlers.push(...handlers);
  }

  async close(): Promise<void> {
    const closed = once(this.#server.close(), 'close');
    this.#server.closeAllConnections();
    await closed;
  }
}

/** The preferred port if it is free, otherwise any free one. A member must know its URL before it listens. */
export async function availablePort(address: Address): Promise<number> {
  const probe = await HttpListener.open('--listen', address).catch(() =>
    HttpListener.open('--listen', { ...address, port: 0 }),
  );
  const { port } = probe.address;
  await probe.close();
  return port;
}
