import { createHash } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import type { Session } from 'socket.io-adapter';
import { storedTtlMs } from '../adapters/text-store.js';
import { offsetText, parseOffset, storedPosition, type Offset, type Rooms } from './backlog.js';
import type { Channel, Message } from './channel.js';
import { sessionIdOf } from './internals.js';
import { fromText, toText } from './message-text.js';

/** What Socket.IO saves when a client disconnects. */
export type SavedSession = Omit<Session, 'missedPackets'>;

/** What recovery uses of a socket. */
export interface RecoverableSocket {
  readonly id: string;
  readonly rooms: Set<string>;
  readonly conn: Pick<EventEmitter, 'on'> & { close(discard?: boolean): void };
}

interface Stored extends SavedSession {
  /** What the client is known to have received. Its own offset is older if no recent event was for it. */
  readonly confirmed?: Offset | undefined;
  /** Where the server began to read the log. Offsets that it sent before that have the position 0. */
  readonly start?: Offset | undefined;
  /** For each of `rooms`, the offset at which the client joined it, or '' if that is not known. */
  readonly joined?: readonly string[];
}

type JsonOffset = Omit<Offset, 'position'> & { readonly position: number | string };

interface Restored {
  readonly stored: Stored;
  /** What the client has missed up to `offset`. */
  readonly missed: unknown[][];
  readonly offset: Offset;
}

interface Connected {
  readonly socket: RecoverableSocket;
  readonly key: string;
  readonly onPong: () => void;
  readonly rooms: Rooms;
  confirmed: Offset | undefined;
}

/** How long the other servers may take to save a session that is not found. */
const savingMs = 2_000;
/** By connection. Its namespaces share one listener, because Node warns of more than ten. */
const pongHandlers = new WeakMap<object, Set<() => void>>();

function listenForPongs(conn: RecoverableSocket['conn']): void {
  pongHandlers.set(conn, new Set());
  conn.on('heartbeat', () => pongHandlers.get(conn)!.forEach((handler) => handler()));
}

const roomsOf = ({ rooms, joined }: Stored): Rooms =>
  new Map(rooms.map((room, at) => [room, parseOffset(joined?.[at] ?? '')]));

function sessionText({ confirmed, start, ...session }: Stored): string {
  const inJson = (offset: Offset | undefined): JsonOffset | undefined =>
    offset && { ...offset, position: storedPosition(offset.position) };
  return toText({ confirmed: inJson(confirmed), start: inJson(start), ...session });
}

function parseSession(text: string): Stored {
  const session = fromText(text) as SavedSession & { confirmed?: JsonOffset; start?: JsonOffset };
  const read = (offset: JsonOffset | undefined): Offset | undefined =>
    offset && { ...offset, position: BigInt(offset.position) };
  return { ...session, confirmed: read(session.confirmed), start: read(session.start) };
}

/** Connection state recovery for one namespace. A session is either in the store, or on one server. */
export class Recovery {
  readonly #channel: Channel;
  readonly #namespace: string;
  readonly #ttlMs: number | undefined;
  /** By socket id: sessions that are restored, but whose socket is not connected yet. */
  readonly #restored = new Map<string, Restored>();
  /** By socket id, and by the key of the session. */
  readonly #connected = new Map<string, Connected>();
  /** By the key of the session. */
  readonly #saving = new Map<string, Promise<unknown>>();

  constructor(channel: Channel, namespace: string, maxDisconnectionMs: number) {
    this.#channel = channel;
    this.#namespace = namespace;
    this.#ttlMs = storedTtlMs(maxDisconnectionMs);
  }

  save(session: Stored): void {
    const channel = this.#channel;
    const key = this.#keyOf(session.pid);
    const start = { ...channel.offset, position: channel.log.firstPosition };
    const write = async (): Promise<void> => {
      const { confirmed, rooms } = this.#connected.get(session.sid) ?? {};
      const joined = session.rooms.map((room) => rooms?.get(room)).map((offset) => (offset ? offsetText(offset) : ''));
      const text = sessionText({ confirmed, start, joined, ...session });
      // After the broadcasts that the client has received, so that a restore finds them in the log and skips them.
      await channel.log.outbox.idle();
      await channel.parts.kv.put(key, text, { ttlMs: this.#ttlMs });
    };
    const saving = write();
    channel.track(saving, 'cannot save a session for recovery');
    const ended: Promise<unknown> = saving
      .catch(() => {})
      .then(() => this.#saving.get(key) === ended && this.#saving.delete(key));
    this.#saving.set(key, ended);
  }

  /** Saves the session with this key if it is here: its client has reconnected before the old connection has ended. */
  async release(key: string): Promise<void> {
    this.#connected.get(key)?.socket.conn.close(true);
    await this.#saving.get(key);
  }

  /** @param pid and `text` come from a client that is not authenticated yet */
  async restore(pid: string, text: string): Promise<Session | undefined> {
    const channel = this.#channel;
    const [given, key] = [parseOffset(text), this.#keyOf(pid)];
    if (given === undefined) return undefined;
    let stored = await this.#take(key);
    if (stored === undefined) {
      const request = channel.request({ type: 'save', namespace: this.#namespace, data: key }, savingMs);
      await Promise.allSettled([this.release(key), request]);
      if ((stored = await this.#take(key)) === undefined) return undefined;
    }
    await channel.request({ type: 'sync' }).catch((error: unknown) => {
      this.save(stored);
      throw error;
    });
    const { start, confirmed } = stored;
    const position = given.position === 0n && start?.sender === given.sender ? start.position : given.position;
    const offset = confirmed !== undefined && confirmed.position > position ? confirmed : { ...given, position };
    const missed = this.#missed(offset, roomsOf(stored));
    if (missed === undefined) return undefined;
    this.#restored.set(stored.sid, { stored: { ...stored, confirmed: offset }, missed, offset: channel.offset });
    // Socket.IO would send `missedPackets` before its middlewares can refuse the client.
    return { sid: stored.sid, pid, rooms: stored.rooms, data: stored.data, missedPackets: [] };
  }

  /** Tracks a socket. Returns what it has missed, including the time of its middlewares. */
  connect(socket: RecoverableSocket): unknown[][] {
    if (this.#connected.has(socket.id)) return [];
    const restored = this.#restored.get(socket.id);
    this.#restored.delete(socket.id);
    // A ping follows the previous pong, so its own pong confirms all that was sent before that one.
    let sent: Offset | undefined;
    const onPong = (): void => {
      [connected.confirmed, sent] = [sent ?? connected.confirmed, this.#channel.offset];
    };
    const connected: Connected = {
      socket,
      key: this.#keyOf(sessionIdOf(socket)),
      onPong,
      rooms: new Map(restored && [...roomsOf(restored.stored)].filter(([room]) => socket.rooms.has(room))),
      confirmed: restored?.stored.confirmed,
    };
    this.#connected.set(socket.id, connected).set(connected.key, connected);
    this.join(socket.id, socket.rooms);
    if (!pongHandlers.has(socket.conn)) listenForPongs(socket.conn);
    pongHandlers.get(socket.conn)!.add(onPong);
    return restored?.missed.concat(this.#missed(restored.offset, connected.rooms) ?? []) ?? [];
  }

  /** Records when a connected socket joins rooms, so that their earlier broadcasts are not replayed. */
  join(id: string, added: ReadonlySet<string>): void {
    const { rooms } = this.#connected.get(id)!;
    for (const room of added) if (!rooms.has(room)) rooms.set(room, this.#channel.offset);
  }

  leave(id: string, room: string): void {
    this.#connected.get(id)?.rooms.delete(room);
  }

  /** Called when a socket is gone. If it was never connected, its restored session goes back to the store. */
  forget(id: string): void {
    const [restored, connected] = [this.#restored.get(id), this.#connected.get(id)];
    if (this.#restored.delete(id)) this.save(restored!.stored);
    if (connected) pongHandlers.get(connected.socket.conn)!.delete(connected.onPong);
    if (this.#connected.delete(id)) this.#connected.delete(connected!.key);
  }

  async #take(key: string): Promise<Stored | undefined> {
    const { kv } = this.#channel.parts;
    const taking = kv.txn({ success: [kv.op.get(key), kv.op.delete(key)] });
    this.#channel.track(taking, 'cannot recover a session');
    const [entry] = (await taking).results;
    return entry && parseSession(entry.value);
  }

  #missed(offset: Offset, rooms: Rooms): unknown[][] | undefined {
    const { parts, log } = this.#channel;
    return parts.backlog?.missed(offset, log.position, this.#namespace, rooms)?.map(([kept, after]) => {
      const packet = (fromText(new TextDecoder().decode(kept.json)) as Message).data as { data: unknown[] };
      return [...packet.data, offsetText(after)];
    });
  }

  /** A session's id is a credential, so readers of the store see only its hash. */
  #keyOf(pid: string): string {
    const hash = createHash('sha256').update(JSON.stringify([this.#namespace, pid]));
    return `sessions/${hash.digest('base64url')}`;
  }
}
