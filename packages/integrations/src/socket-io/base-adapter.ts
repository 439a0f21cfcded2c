import { setTimeout } from '@coterie/system';
import { Adapter, type BroadcastOptions, type Room } from 'socket.io-adapter';
import { acksOf } from './internals.js';
import type { RecoverableSocket } from './recovery.js';
import type { Report } from './report.js';
import type { Ack } from './requests.js';
import { detailsOf } from './socket-details.js';

/** What an adapter uses of a namespace, which `socket.io-adapter` leaves untyped. */
export interface Namespace {
  readonly name: string;
  readonly adapter?: unknown;
  readonly server: object;
  readonly sockets: ReadonlyMap<string, Socket>;
  listenerCount(event: unknown): number;
}

interface Socket extends RecoverableSocket {
  readonly handshake: { readonly auth: unknown };
  readonly data: unknown;
}

/** What Socket.IO sends to a client. */
export interface Packet {
  readonly type: number;
  readonly data: unknown[];
  readonly id?: number;
}

/** What both adapters do with requests, however these reach the other servers. */
export abstract class BaseAdapter extends Adapter {
  declare readonly nsp: Namespace;
  protected readonly report: Report;

  constructor(namespace: Namespace, report: Report) {
    super(namespace);
    this.report = report;
  }

  /** Sends a broadcast with acknowledgements to the other servers, and adds their numbers of recipients to `counts`. */
  protected abstract askClients(packet: Packet, opts: BroadcastOptions, counts: number[], ack: Ack): Promise<unknown>;

  /** Resolves with the details of the other servers' sockets. */
  protected abstract askSockets(opts: BroadcastOptions): Promise<unknown[]>;

  /** Emits an event on the other servers, and adds their replies to `replies`. */
  protected abstract askServers(event: unknown[], replies: unknown[]): Promise<unknown>;

  /** Emits an event on the other servers, without a callback. */
  protected abstract notifyServers(event: unknown[]): void;

  override broadcastWithAck(
    packet: Packet,
    opts: BroadcastOptions,
    onCount: (clients: number) => void,
    ack: Ack,
  ): void {
    const counts: number[] = [];
    const counted = opts.flags?.local ? undefined : this.askClients(packet, opts, counts, ack);
    // Socket.IO has its own timeout. This handler comes first, because the delivery can throw.
    const isComplete = counted?.then(() => true).catch(() => false) ?? true;
    super.broadcastWithAck(packet, opts, (clients) => counts.push(clients), ack);
    // Socket.IO waits for exactly as many counts as `serverCount` gives now, even if servers start or depart.
    Promise.all([this.serverCount(), isComplete])
      .then(([servers, complete]) => {
        if (!complete) return;
        for (let server = 1; server < servers; server++) onCount(0);
        onCount(counts.reduce((sum, clients) => sum + clients));
      })
      .catch((error: unknown) => this.report('a handler failed', error));
  }

  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    const local = super.fetchSockets(opts) as Promise<unknown[]>;
    const remote = opts.flags?.local ? [] : await this.askSockets(opts);
    return [...(await local), ...remote];
  }

  override async sockets(rooms: Set<Room>): Promise<Set<string>> {
    return new Set(((await this.fetchSockets({ rooms })) as Socket[]).map(({ id }) => id));
  }

  override serverSideEmit(packet: unknown[]): void {
    const ack = packet.at(-1) as (error: unknown, replies: unknown[]) => void;
    if (typeof ack !== 'function') {
      this.notifyServers(packet);
      return;
    }
    const replies: unknown[] = [];
    this.askServers(packet.slice(0, -1), replies)
      .then(
        () => ack(null, replies),
        (error: unknown) => ack(error, replies),
      )
      .catch((error: unknown) => this.report('a handler failed', error));
  }

  /** This server's reply to a `fetchSockets`. */
  protected async describeSockets(opts: BroadcastOptions): Promise<object[]> {
    return ((await super.fetchSockets(opts)) as Socket[]).map((socket) => detailsOf(socket, this.report));
  }

  /** Delivers another server's broadcast with acknowledgements, and returns the number of recipients. */
  protected deliverWithAck(packet: Packet, opts: BroadcastOptions, ack: Ack): number {
    let missing = 0;
    const onAck: Ack = (value) => {
      missing--;
      ack(value);
    };
    super.broadcastWithAck(packet, opts, (clients) => (missing = clients), onAck);
    const { id } = packet;
    // Socket.IO forgets unanswered callbacks only on the server that has sent the broadcast.
    const forget = (): void => {
      if (missing > 0) for (const socket of this.nsp.sockets.values()) acksOf(socket).delete(id);
    };
    if (missing > 0) setTimeout(forget, opts.flags?.timeout).unref();
    return missing;
  }
}
