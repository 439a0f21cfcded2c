import { once } from 'node:events';
import { createServer, request, type IncomingHttpHeaders, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { createConsole, type ConsoleOptions } from '@coterie/console';
import { openPeer, type Peer } from '@coterie/peer';
import { onTestFinished } from 'vitest';
import type { Actions, Reads } from '../src/protocol.js';

export const secrets = {
  cluster: 'the secret of this test cluster',
  admin: 'the secret of the administrator',
  viewer: 'the secret of the viewer',
  billing: 'the secret of the billing team',
};

export const clients = {
  admin: { secret: secrets.admin, roles: { '': 'admin' }, manage: true },
  viewer: { secret: secrets.viewer, roles: { '': 'read' } },
  billing: { secret: secrets.billing, roles: { 'teams/billing/': 'write' } },
} as const;

export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** Sends requests as the page does, and keeps the session cookie. */
export class Visitor {
  cookie = '';
  readonly #url: string;

  constructor(url: string) {
    this.#url = url;
  }

  async send(method: string, path: string, headers: object = {}, body?: string): Promise<Reply> {
    const sent = request(this.#url + path, { method, headers: { cookie: this.cookie, ...headers }, agent: false });
    const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage];
    this.cookie = response.headers['set-cookie']?.[0]?.split(';')[0] ?? this.cookie;
    return { status: response.statusCode!, headers: response.headers, body: await text(response) };
  }

  call(name: string, input: object = {}, headers: object = {}): Promise<Reply> {
    const own = { 'x-coterie-console': '1', 'content-type': 'application/json' };
    return this.send('POST', `/console-api/${name}`, { ...own, ...headers }, JSON.stringify(input));
  }

  /** @throws Error with the status and the message of a refusal */
  async read<N extends keyof Reads>(name: N, input: Partial<Reads[N][0]> = {}): Promise<Reads[N][1]> {
    return resultOf(await this.call(name, input)) as Reads[N][1];
  }

  /** @throws Error with the status and the message of a refusal */
  async act<N extends keyof Actions>(name: N, input: Partial<Actions[N]>): Promise<void> {
    resultOf(await this.call(name, input));
  }

  async signIn(name: keyof typeof secrets): Promise<this> {
    resultOf(await this.call('sign-in', { name: name === 'cluster' ? '' : name, secret: secrets[name] }));
    return this;
  }
}

function resultOf({ status, body }: Reply): unknown {
  if (status !== 200) throw new Error(`${status} ${body}`);
  return JSON.parse(body);
}

/** Serves on loopback until the test ends. @returns the origin */
export async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A single member in memory, with the accounts above. */
export async function openMember(): Promise<Peer> {
  const cluster = { id: 'test', secret: secrets.cluster, peers: { a: 'ws://127.0.0.1:1' } };
  const peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port: 0, host: '127.0.0.1' },
    cluster,
    clients,
  });
  await peer.ready();
  return peer;
}

export async function visit(peer: Peer, options?: ConsoleOptions): Promise<Visitor> {
  return new Visitor(await listen(createConsole(peer, options)));
}
