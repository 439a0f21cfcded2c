import type { CoterieError } from '@coterie/errors';
import type { BroadcastOptions, Room, Session } from 'socket.io-adapter';
import { offsetText } from './backlog.js';
import { BaseAdapter, type Namespace, type Packet } from './base-adapter.js';
import type { Channel, Message, Receiver } from './channel.js';
import { checkSocket, emitFromServer, namespacesOf, recoveryOf, sendPacket } from './internals.js';
import { Recovery, type SavedSession } from './recovery.js';
import type { Ack } from './requests.js';

const eventPacket = 2;

/** The adapter of one namespace. Local sockets are served at once, so calls take effect in their order. */
export class CoterieAdapter extends BaseAdapter {
  readonly #channel: Channel;
  readonly #recovery: Recovery | undefined;
  readonly #receiver: Receiver = (message, sender) => this.#receive(message, sender);

  constructor(namespace: Namespace, channel: Channel) {
    super(namespace, channel.parts.report);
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

  protected override askClients(packet: Packet, opts: BroadcastOptions, counts: number[], ack: Ack): Promise<unknown> {
    return this.#channel.request(this.#message('broadcast', opts, packet), opts.flags?.timeout ?? 1, counts, ack);
  }

  protected override async askSockets(opts: BroadcastOptions): Promise<unknown[]> {
    const sockets: unknown[] = [];
    await this.#channel.request(this.#message('fetch', opts), opts.flags?.timeout, sockets).catch((error: unknown) => {
      // Disconnect handlers call this during a shutdown, where a rejection would crash the process.
      if ((error as CoterieError).code !== 'ERR_CLOSED') throw error;
    });
    return sockets;
  }

  protected override askServers(data: unknown[], replies: unknown[]): Promise<unknown> {
    return this.#channel.request({ type: 'emit', namespace: this.nsp.name, data }, undefined, replies);
  }

  protected override notifyServers(data: unknown[]): void {
    void this.#channel.send({ type: 'emit', namespace: this.nsp.name, data });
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
      this.report('this Socket.IO is not supported', error);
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
    if (type === 'broadcast' && request !== undefined)
      return [this.deliverWithAck(data as Packet, opts, this.#ackSender(request, sender))];
    if (type === 'emit' && request !== undefined && this.nsp.listenerCount((data as unknown[])[0]) > 0)
      return new Promise((resolve) => {
        emitFromServer(this.nsp, [...(data as unknown[]), (reply: unknown) => resolve([reply])]);
      });
    if (type === 'fetch') return this.describeSockets(opts);
    if (type === 'broadcast') this.#deliver(data as Packet, opts);
    else if (type === 'emit') emitFromServer(this.nsp, data as unknown[]);
    else if (type === 'save') await this.#recovery?.release(data as string);
    else if (type === 'join') super.addSockets(opts, data as Room[]);
    else if (type === 'leave') super.delSockets(opts, data as Room[]);
    else if (type === 'disconnect') super.disconnectSockets(opts, data as boolean);
    return [];
  }

  #ackSender(request: number, to: string): Ack {
    return (data) => {
      try {
        void this.#channel.send({ type: 'ack', request, data }, to);
      } catch (error) {
        // The data comes from a client, and Socket.IO would not catch the error.
        this.report('cannot pass on an acknowledgement', error);
      }
    };
  }
}
