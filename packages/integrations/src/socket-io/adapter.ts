import type { CoterieError } from '@coterie/errors';
import { setTimeout } from '@coterie/system';
import { Adapter, type BroadcastOptions, type Room, type Session } from 'socket.io-adapter';
import { offsetText } from './backlog.js';
import type { Channel, Message, Receiver } from './channel.js';
import { acksOf, checkSocket, emitFromServer, namespacesOf, recoveryOf, sendPacket } from './internals.js';
import { Recovery, type RecoverableSocket, type SavedSession } from './recovery.js';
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
  readonly #receiver: Receiver = (message, sender) => this.#receive(message, sender);

  constructor(namespace: Namespace, channel: Channel) {
    super(namespace);
    this.#channel = channel;
    const recovery = recoveryOf(namespace.server);
    if (recovery) this.#recovery = new Recovery(channel, namespace.name, recovery.maxDisconnectionDuration);
    channel.receivers.set(namespace.name, this.#receiver);
    channel.adapters.add(this);
    // Socket.IO does not close the adapter that `io.adapter()` replaces.
    if (namespace.adapter instanceof CoterieAdapter) void namespace.adapter.close();
  }

  override async close(): Promise<void> {
    const { adapters, receivers } = this.#channel;
    adapters.delete(this);
    if (adapters.size === 0) return this.#channel.close();
    const { name, server } = this.nsp;
    const current = namespacesOf(server).get(name) ?? this.nsp;
    // `io.close()` closes all namespaces at once. They keep receiving, because clients can still connect.
    await Promise.resolve();
    // Socket.IO removes an empty namespace by name, even if a newer one has that name by now.
    if (current !== this.nsp && !namespacesOf(server).has(name)) namespacesOf(server).set(name, current);
    if (this.#channel.closing === undefined && receivers.get(name) === this.#receiver) receivers.delete(name);
  }

  override serverCount(): Promise<number> {
    return Promise.resolve(this.#channel.log.servers.size + 1);
  }

  override broadcast(packet: Packet, opts: BroadcastOptions): void {
    // With recovery, `socket.emit` comes here too. Its callback exists only on this server.
    if (packet.id === undefined && !opts.flags?.local) {
      const message = this.#message('broadcast', opts, { type: packet.type, data: packet.data });
      // Other servers may have recovery even if this one has not.
      const kept = packet.type === eventPacket && !opts.flags?.volatile;
      void this.#channel.send(kept ? { ...message, sequence: this.#channel.next() } : message);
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
    const remote: unknown[] = [];
    if (!opts.flags?.local) {
      await this.#channel.request(this.#message('fetch', opts), opts.flags?.timeout, remote).catch((error: unknown) => {
        // Disconnect handlers call this during a shutdown, where a rejection would crash the process.
        if ((error as CoterieError).code !== 'ERR_CLOSED') throw error;
      });
    }
    return [...(await local), ...remote];
  }

  override async sockets(rooms: Set<Room>): Promise<Set<string>> {
    return new Set(((await this.fetchSockets({ rooms })) as Socket[]).map(({ id }) => id));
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
    const restoring = channel.closing === undefined ? this.#recovery?.restore(pid, offset) : undefined;
    const session = await restoring?.catch((error: unknown) => {
      if (channel.closing === undefined) channel.parts.report('cannot recover a session', error);
    });
    if (channel.closing === undefined || channel.adapters.has(this)) return (session ?? null) as Session;
    // The connection is about to close. A new session would replace the one that another server can still recover.
    if (session) this.#recovery?.forget(session.sid);
    return new Promise(() => undefined);
  }

  /** A socket joins its own room at the moment it is connected. */
  override addAll(id: string, rooms: Set<Room>): void {
    void super.addAll(id, rooms);
    const socket = this.nsp.sockets.get(id);
    if (socket === undefined) return;
    try {
      // There is no socket to check at the start, and Socket.IO would not catch the error.
      if (rooms.has(id)) checkSocket(socket, this.#recovery !== undefined);
    } catch (error) {
      this.#channel.parts.report('this Socket.IO is not supported', error);
    }
    for (const data of this.#recovery?.connect(socket) ?? []) sendPacket(socket, { type: eventPacket, data });
    this.#recovery?.join(id, rooms);
    // Socket.IO has removed this dynamic namespace as empty while the socket was connecting. It must reconnect.
    if (!this.#channel.adapters.has(this) && this.#channel.closing === undefined)
      void Promise.resolve().then(() => socket.conn.close());
  }

  override del(id: string, room: Room): void {
    this.#recovery?.leave(id, room);
    void super.del(id, room);
  }

  override delAll(id: string): void {
    this.#recovery?.forget(id);
    super.delAll(id);
  }

  #message(type: Message['type'], { rooms, except = new Set(), flags }: BroadcastOptions, data?: unknown): Message {
    return { type, namespace: this.nsp.name, rooms: [...rooms], except: [...except], flags, data };
  }

  #isRecoverable({ type, id }: Packet): boolean {
    return this.#recovery !== undefined && type === eventPacket && id === undefined;
  }

  /** A parent namespace passes one packet to all its children, so it is not changed. */
  #deliver(packet: Packet, opts: BroadcastOptions): void {
    // The client takes a last argument that is a string as its offset, even that of a volatile event.
    const add = this.#isRecoverable(packet) && (!opts.flags?.volatile || typeof packet.data.at(-1) === 'string');
    super.broadcast(add ? { ...packet, data: [...packet.data, offsetText(this.#channel.offset)] } : packet, opts);
  }

  async #receive({ type, rooms, except, flags = {}, data, request }: Message, sender: string): Promise<unknown[]> {
    const opts: BroadcastOptions = { rooms: new Set(rooms), except: new Set(except), flags };
    if (type === 'broadcast' && request !== undefined) return this.#collectAcks(data as Packet, opts, request, sender);
    if (type === 'emit' && request !== undefined && this.nsp.listenerCount((data as unknown[])[0]) > 0)
      return new Promise((resolve) => {
        emitFromServer(this.nsp, [...(data as unknown[]), (reply: unknown) => resolve([reply])]);
      });
    if (type === 'fetch')
      return ((await super.fetchSockets(opts)) as Socket[]).map((each) => detailsOf(each, this.#channel.parts.report));
    if (type === 'broadcast') this.#deliver(data as Packet, opts);
    else if (type === 'emit') emitFromServer(this.nsp, data as unknown[]);
    else if (type === 'save') await this.#recovery?.release(data as string);
    else if (type === 'join') super.addSockets(opts, data as Room[]);
    else if (type === 'leave') super.delSockets(opts, data as Room[]);
    else if (type === 'disconnect') super.disconnectSockets(opts, data as boolean);
    return [];
  }

  #collectAcks(packet: Packet, opts: BroadcastOptions, request: number, sender: string): number[] {
    let missing = 0;
    const ack = (data: unknown): void => {
      missing--;
      try {
        void this.#channel.send({ type: 'ack', request, data }, sender);
      } catch (error) {
        // The data comes from a client, and Socket.IO would not catch the error.
        this.#channel.parts.report('cannot pass on an acknowledgement', error);
      }
    };
    super.broadcastWithAck(packet, opts, (clients) => (missing = clients), ack);
    // Socket.IO forgets unanswered callbacks only on the server that has sent the broadcast.
    setTimeout(() => {
      if (missing > 0) for (const socket of this.nsp.sockets.values()) acksOf(socket).delete(packet.id);
    }, opts.flags?.timeout).unref();
    return [missing];
  }
}
