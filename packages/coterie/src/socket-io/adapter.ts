import { setTimeout } from '@coterie/system';
import { Adapter, type BroadcastOptions, type Room, type Session } from 'socket.io-adapter';
import { offsetText } from './backlog.js';
import type { Channel, Message } from './channel.js';
import { Recovery, type SavedSession } from './recovery.js';

/** What an adapter uses of a namespace, which `socket.io-adapter` leaves untyped. */
export interface Namespace {
  readonly name: string;
  readonly server: { readonly _opts: { connectionStateRecovery?: { maxDisconnectionDuration: number } } };
  readonly sockets: ReadonlyMap<string, Socket>;
  _onServerSideEmit(args: unknown[]): void;
}

interface Socket {
  readonly id: string;
  readonly handshake: object;
  readonly rooms: Set<Room>;
  readonly data: unknown;
  readonly acks: Map<number | undefined, unknown>;
  packet(packet: Packet): void;
}

interface Packet {
  readonly type: number;
  readonly data: unknown[];
  readonly id?: number;
}

const eventPacket = 2;

/** The adapter of one namespace. Local sockets are served at once, so calls take effect in their order. */
export class CoterieAdapter extends Adapter {
  declare readonly nsp: Namespace;
  readonly #channel: Channel;
  readonly #recovery: Recovery | undefined;

  constructor(namespace: Namespace, channel: Channel) {
    super(namespace);
    this.#channel = channel;
    const recovery = namespace.server._opts.connectionStateRecovery;
    if (recovery) this.#recovery = new Recovery(channel, namespace.name, recovery.maxDisconnectionDuration);
    channel.receivers.set(namespace.name, (message, sender) => this.#receive(message, sender));
  }

  override async close(): Promise<void> {
    this.#channel.receivers.delete(this.nsp.name);
    if (this.#channel.receivers.size === 0) await this.#channel.close();
  }

  override serverCount(): Promise<number> {
    return Promise.resolve(this.#channel.log.servers.size + 1);
  }

  override broadcast(packet: Packet, opts: BroadcastOptions): void {
    // With recovery, `socket.emit` comes here too. Its callback exists only on this server.
    if (packet.id === undefined && !opts.flags?.local) {
      const message = this.#message('broadcast', opts, { type: packet.type, data: packet.data });
      void this.#channel.send(this.#isKept(packet, opts) ? { ...message, sequence: this.#channel.next() } : message);
    }
    this.#deliver(packet, opts);
  }

  override broadcastWithAck(
    packet: Packet,
    opts: BroadcastOptions,
    onCount: (clients: number) => void,
    ack: (value: unknown) => void,
  ): void {
    const channel = this.#channel;
    const counts: number[] = [];
    let replies: Promise<unknown> = Promise.resolve();
    if (!opts.flags?.local) {
      const [request, timeoutMs] = [channel.next(), opts.flags?.timeout ?? 1];
      channel.acks.set(request, ack);
      setTimeout(() => channel.acks.delete(request), timeoutMs).unref();
      replies = channel.request({ ...this.#message('broadcast', opts, { ...packet }), request }, timeoutMs, counts);
    }
    super.broadcastWithAck(packet, opts, (clients) => counts.push(clients), ack);
    // Socket.IO waits for as many counts as `serverCount` gives now, even if servers depart. It has its own timeout.
    Promise.all([this.serverCount(), replies]).then(
      ([servers]) => {
        for (let server = 1; server < servers; server++) onCount(0);
        try {
          onCount(counts.reduce((sum, clients) => sum + clients));
        } catch (error) {
          channel.parts.report('a handler failed', error);
        }
      },
      () => undefined,
    );
  }

  override addSockets(opts: BroadcastOptions, rooms: Room[]): void {
    if (!opts.flags?.local) void this.#channel.send(this.#message('join', opts, rooms));
    super.addSockets(opts, rooms);
  }

  override delSockets(opts: BroadcastOptions, rooms: Room[]): void {
    if (!opts.flags?.local) void this.#channel.send(this.#message('leave', opts, rooms));
    super.delSockets(opts, rooms);
  }

  override disconnectSockets(opts: BroadcastOptions, close: boolean): void {
    if (!opts.flags?.local) void this.#channel.send(this.#message('disconnect', opts, close));
    super.disconnectSockets(opts, close);
  }

  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    const local = super.fetchSockets(opts) as Promise<unknown[]>;
    const remote = opts.flags?.local
      ? []
      : await this.#channel.request(this.#message('fetch', opts), opts.flags?.timeout);
    return [...(await local), ...remote];
  }

  override serverSideEmit(packet: unknown[]): void {
    const ack = packet.at(-1) as (error: unknown, replies: unknown[]) => void;
    const message = { type: 'emit', namespace: this.nsp.name } as const;
    if (typeof ack !== 'function') return void this.#channel.send({ ...message, data: packet });
    const replies: unknown[] = [];
    this.#channel
      .request({ ...message, data: packet.slice(0, -1) }, undefined, replies)
      .then(
        () => ack(null, replies),
        (error: unknown) => ack(error, replies),
      )
      .catch((error: unknown) => this.#channel.parts.report('a handler failed', error));
  }

  override persistSession(session: SavedSession): void {
    this.#recovery?.save(session);
  }

  override async restoreSession(pid: string, offset: string): Promise<Session> {
    const channel = this.#channel;
    const session = await this.#recovery?.restore(pid, offset).catch((error: unknown) => {
      if (channel.closing === undefined) channel.parts.report('cannot recover a session', error);
    });
    // The connection is about to close. A new session would replace the one that another server can still recover.
    if (channel.closing !== undefined && channel.receivers.size === 0) return new Promise(() => undefined);
    return (session ?? null) as Session;
  }

  /** A socket joins its own room at the moment it is connected. */
  override addAll(id: string, rooms: Set<Room>): void {
    void super.addAll(id, rooms);
    const socket = this.nsp.sockets.get(id);
    if (socket === undefined) return;
    for (const data of this.#recovery?.connect(id, socket.rooms) ?? []) socket.packet({ type: eventPacket, data });
  }

  override delAll(id: string): void {
    this.#recovery?.restored.delete(id);
    super.delAll(id);
  }

  #message(type: Message['type'], { rooms, except = new Set(), flags }: BroadcastOptions, data?: unknown): Message {
    return { type, namespace: this.nsp.name, rooms: [...rooms], except: [...except], flags, data };
  }

  #isKept({ type, id }: Packet, opts: BroadcastOptions): boolean {
    return this.#recovery !== undefined && type === eventPacket && id === undefined && !opts.flags?.volatile;
  }

  /** The client takes the last argument as its offset. A parent namespace passes one packet to all its children. */
  #deliver(packet: Packet, opts: BroadcastOptions): void {
    const kept = this.#isKept(packet, opts);
    super.broadcast(kept ? { ...packet, data: [...packet.data, offsetText(this.#channel.offset)] } : packet, opts);
  }

  async #receive({ type, rooms, except, flags = {}, data, request }: Message, sender: string): Promise<unknown[]> {
    const opts: BroadcastOptions = { rooms: new Set(rooms), except: new Set(except), flags };
    if (type === 'broadcast' && request !== undefined) return this.#collectAcks(data as Packet, opts, request, sender);
    if (type === 'emit' && request !== undefined)
      return new Promise((resolve) => {
        this.nsp._onServerSideEmit([...(data as unknown[]), (reply: unknown) => resolve([reply])]);
      });
    if (type === 'fetch')
      return ((await super.fetchSockets(opts)) as Socket[]).map(({ id, handshake, rooms, data }) => {
        // Some session middlewares attach their store, which has cycles.
        return { id, handshake: { ...handshake, sessionStore: undefined }, rooms: [...rooms], data };
      });
    if (type === 'broadcast') this.#deliver(data as Packet, opts);
    else if (type === 'emit') this.nsp._onServerSideEmit(data as unknown[]);
    else if (type === 'join') super.addSockets(opts, data as Room[]);
    else if (type === 'leave') super.delSockets(opts, data as Room[]);
    else if (type === 'disconnect') super.disconnectSockets(opts, data as boolean);
    return [];
  }

  #collectAcks(packet: Packet, opts: BroadcastOptions, request: number, sender: string): number[] {
    let missing = 0;
    const ack = (data: unknown): void => {
      missing--;
      void this.#channel.send({ type: 'ack', request, data }, sender);
    };
    super.broadcastWithAck(packet, opts, (clients) => (missing = clients), ack);
    // Socket.IO forgets unanswered callbacks only on the server that has sent the broadcast.
    setTimeout(() => {
      if (missing > 0) for (const socket of this.nsp.sockets.values()) socket.acks.delete(packet.id);
    }, opts.flags?.timeout).unref();
    return [missing];
  }
}
