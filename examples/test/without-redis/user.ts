import { setTimeout as sleep } from 'node:timers/promises';
import { io, type Socket } from 'socket.io-client';
import { onTestFinished } from 'vitest';
import { patience, type Host } from './host.js';

const pauseMs = 200;

/** A browser: a cookie, a chat connection, and a record of what the shop has told it. */
export class User {
  readonly name: string;
  /** Where the load balancer sends this user. */
  host: Host;
  /** The status of each request of `browse`, or 0 if its connection failed. */
  readonly statuses: number[] = [];
  readonly acceptedOrders: string[] = [];
  readonly acknowledged: string[] = [];
  readonly received: string[] = [];
  /** For each chat connection, whether it recovered the previous one. */
  readonly recovered: boolean[] = [];
  #cookie = '';
  #socket: Socket | undefined;
  #active = false;
  #traffic: Promise<unknown> | undefined;

  constructor(name: string, host: Host) {
    this.name = name;
    this.host = host;
    onTestFinished(() => {
      this.#active = false;
      this.#socket?.close();
    });
  }

  /** Each request has its own connection, so that requests reach both workers. */
  async call(method: string, route: string, json?: object): Promise<{ status: number; body: Record<string, unknown> }> {
    const response = await fetch(this.host.url + route, {
      method,
      headers: { cookie: this.#cookie, 'content-type': 'application/json', connection: 'close' },
      body: json ? JSON.stringify(json) : null,
      signal: AbortSignal.timeout(patience.timeout),
    });
    this.#cookie = response.headers.get('set-cookie')?.split(';')[0] ?? this.#cookie;
    const text = await response.text();
    return { status: response.status, body: response.ok ? (JSON.parse(text) as Record<string, unknown>) : { text } };
  }

  /** Resolves when the user is welcomed. The client then reconnects by itself. */
  joinChat(): Promise<unknown> {
    this.#socket?.close();
    const options = { transports: ['websocket'], forceNew: true, extraHeaders: { cookie: this.#cookie } };
    const socket = (this.#socket = io(this.host.url, options));
    socket.on('connect', () => this.recovered.push(socket.recovered));
    socket.on('chat', ({ text }: { text: string }) => this.received.push(text));
    return new Promise((resolve, reject) => socket.once('welcome', resolve).once('connect_error', reject));
  }

  get connected(): boolean {
    return this.#socket?.connected === true;
  }

  /** Orders and chats until `rest`. */
  browse(): void {
    const repeat = async (act: (round: number) => Promise<void>): Promise<void> => {
      for (let round = 0; this.#active; round++) await act(round).then(() => sleep(pauseMs));
    };
    this.#active = true;
    this.#traffic = Promise.all([repeat(() => this.#order()), repeat((round) => this.#say(`${this.name} ${round}`))]);
  }

  async rest(): Promise<void> {
    this.#active = false;
    await this.#traffic;
  }

  async #order(): Promise<void> {
    const answer = await this.call('POST', '/orders').catch(() => undefined);
    this.statuses.push(answer?.status ?? 0);
    if (answer?.status === 202) this.acceptedOrders.push(answer.body.id as string);
  }

  async #say(text: string): Promise<void> {
    if (!this.connected) return;
    // A disconnection rejects the call. The message may or may not have been sent then.
    const reply: unknown = await this.#socket!.emitWithAck('chat', text).catch(() => undefined);
    if ((reply as { ok: boolean } | undefined)?.ok) this.acknowledged.push(text);
  }
}
