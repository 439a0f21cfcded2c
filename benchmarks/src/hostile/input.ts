import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { host, secretOf, type Account, type ServedCluster } from './served-cluster.js';

/** One kind of oversized, unfinished or slow input. */
export interface Input {
  readonly name: string;
  /** Who sends it. Undefined is a caller without credentials. */
  readonly accounts: readonly (Account | undefined)[];
  /** What a refusal must say: the name or the value of its limit. Without it, an account must not be refused. */
  readonly limit?: RegExp;
  /** Whether the member must refuse at least a part of it. */
  readonly refused?: true;
  /** Writes what the input needs. It is not measured. */
  readonly prepare?: (cluster: ServedCluster) => Promise<void>;
  /** Resolves when the input is sent. Connections stay open until the attempt ends. */
  send(attempt: Attempt): Promise<void>;
}

export const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

/** The time that the member gets to take in an input which has no response, in ms. */
const holdMs = 1_000;

/** One input on its way: its connections, and the refusals that have arrived. */
export class Attempt {
  readonly cluster: ServedCluster;
  readonly account: Account | undefined;
  readonly refusals = new Set<string>();
  readonly #cleanups: (() => unknown)[] = [];

  constructor(cluster: ServedCluster, account: Account | undefined) {
    this.cluster = cluster;
    this.account = account;
  }

  defer(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  async end(): Promise<void> {
    await Promise.all(this.#cleanups.splice(0).map((cleanup) => Promise.resolve(cleanup())));
  }

  hold(): Promise<void> {
    return sleep(holdMs);
  }

  /** A TCP connection. It records the body of an HTTP response with an error status, unless it does not read. */
  async socket(port: number, reads = true): Promise<net.Socket> {
    const socket = net.connect(port, host).on('error', () => undefined);
    this.defer(() => socket.destroy());
    let text = '';
    if (reads)
      socket.on('data', (chunk: Buffer) => {
        const body = /^HTTP\/1.1 [45].*?\r\n\r\n(?:[\da-f]+\r\n)?([^\r\n]{6,})/s.exec((text += String(chunk)))?.[1];
        if (body !== undefined) this.refusals.add(body);
        text = text.slice(0, 2_000);
      });
    await once(socket, 'connect').catch(() => undefined);
    return socket;
  }

  /** Sends a POST request. With `missingBytes`, its body never ends. */
  async post(port: number, path: string, headers: object, body: Buffer, missingBytes = 0): Promise<net.Socket> {
    const all = {
      host: `${host}:${port}`,
      'content-type': 'application/json',
      'content-length': body.length + missingBytes,
      ...headers,
    };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    const socket = await this.socket(port);
    socket.write(`POST ${path} HTTP/1.1\r\n${lines.join('')}\r\n`);
    socket.write(body);
    if (missingBytes > 0) return socket;
    await new Promise((resolve) => socket.once('data', resolve).once('close', resolve));
    return socket;
  }

  /** The headers that authenticate a call of the etcd API. */
  async etcdHeaders(): Promise<Record<string, string>> {
    if (this.account === undefined) return {};
    const body = JSON.stringify({ name: this.account, password: secretOf(this.account) });
    const url = `http://${host}:${this.cluster.ports.etcd}/v3/auth/authenticate`;
    const { token } = (await (await succeed(url, { body })).json()) as { token: string };
    return { authorization: token };
  }

  /** The headers that authenticate a call of the console. */
  async consoleHeaders(): Promise<Record<string, string>> {
    const headers = { 'x-coterie-console': '1', 'content-type': 'application/json' };
    if (this.account === undefined) return headers;
    const body = JSON.stringify({ name: this.account, secret: secretOf(this.account) });
    const url = `http://${host}:${this.cluster.ports.http}/console/console-api/sign-in`;
    const response = await succeed(url, { headers, body });
    return { ...headers, cookie: response.headers.getSetCookie()[0]!.split(';')[0]! };
  }
}

/** Sends a POST request that must be served. */
export async function succeed(url: string, init: RequestInit): Promise<Response> {
  const headers = { ...(init.headers as Record<string, string> | undefined), connection: 'close' };
  const response = await fetch(url, { method: 'POST', signal: AbortSignal.timeout(20_000), ...init, headers });
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return response;
}
