import { once } from 'node:events';
import http, { type IncomingMessage, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createRegistry, openPeer, type Peer, type Registry } from 'coterie';
import { afterAll, afterEach, beforeAll } from 'vitest';
import { createGateway, type Gateway, type GatewayOptions } from '../../src/gateway/gateway.js';
import { readRoutes } from '../../src/gateway/routes.js';

let peer: Peer;
let registry: Registry;
const ends: (() => unknown)[] = [];

beforeAll(async () => {
  peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'gateway-test', solo: true } });
  registry = createRegistry(peer);
});
afterAll(() => peer.close());
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function listen(server: Server, host: string): Promise<number> {
  server.listen(0, host);
  await once(server, 'listening');
  ends.push(() => {
    server.closeAllConnections();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

/** An instance that is registered, and its server. */
export async function serve(name: string, listener: RequestListener, address = '127.0.0.1'): Promise<Server> {
  const server = http.createServer(listener);
  await register(name, await listen(server, address), address);
  return server;
}

/** An instance that is registered, whoever is there. */
export async function register(name: string, port: number, address = '127.0.0.1'): Promise<void> {
  const registration = await registry.register({ name, address, port });
  ends.push(() => registration.close());
}

/** A port where nobody listens. */
export async function deadPort(): Promise<number> {
  const server = http.createServer();
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, 'close');
  return port;
}

/** A gateway, and where it listens. */
export async function gateway(routes: string, options?: GatewayOptions): Promise<Gateway & { readonly at: string }> {
  const made = createGateway(registry, readRoutes(routes), options);
  const port = await listen(made.server, '127.0.0.1');
  ends.push(() => made.close(0));
  return { ...made, at: `127.0.0.1:${port}` };
}

/** The whole body of a request or an answer. @throws when it breaks off */
export async function bodyOf(message: IncomingMessage): Promise<string> {
  let body = '';
  for await (const part of message) body += String(part);
  return body;
}

/** A request whose answer is read by its caller. */
export async function ask(at: string, options: http.RequestOptions = {}, body?: string): Promise<IncomingMessage> {
  const request = http.request(`http://${at}/`, options);
  request.end(body);
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  return response;
}
