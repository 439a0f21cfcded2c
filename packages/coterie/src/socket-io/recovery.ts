import { createHash } from 'node:crypto';
import type { Session } from 'socket.io-adapter';
import { storedTtlMs } from '../adapters/text-store.js';
import { offsetText, parseOffset, type Offset } from './backlog.js';
import type { Channel, Message } from './channel.js';
import { fromText, toText } from './message-text.js';

/** What Socket.IO saves when a client disconnects. */
export type SavedSession = Omit<Session, 'missedPackets'>;

/** How long the other servers may take to finish saving a session that is not found. */
const savingMs = 1_000;

/** Connection state recovery for one namespace. */
export class Recovery {
  readonly #channel: Channel;
  readonly #namespace: string;
  readonly #ttlMs: number | undefined;
  /** By socket id: sessions that are restored, but whose socket is not connected yet. */
  readonly restored = new Map<string, { readonly key: string; readonly offset: Offset }>();

  constructor(channel: Channel, namespace: string, maxDisconnectionMs: number) {
    this.#channel = channel;
    this.#namespace = namespace;
    this.#ttlMs = storedTtlMs(maxDisconnectionMs);
  }

  save(session: SavedSession): void {
    const channel = this.#channel;
    const write = async (): Promise<void> => {
      const text = toText(session);
      // After the broadcasts that the client has received, so that a restore finds them in the log and skips them.
      await channel.log.outbox.idle();
      await channel.parts.kv.put(this.#keyOf(session.pid), text, { ttlMs: this.#ttlMs });
    };
    channel.track(write(), 'cannot save a session for recovery');
  }

  /** @param pid and `text` come from a client that is not authenticated yet */
  async restore(pid: string, text: string): Promise<Session | undefined> {
    const channel = this.#channel;
    const [offset, key] = [parseOffset(text), this.#keyOf(pid)];
    if (offset === undefined) return undefined;
    const { kv } = channel.parts;
    // Unlike a read, a transaction cannot overtake this server's deletion of a used session.
    const read = async () => (await kv.txn({ success: [kv.op.get(key)] })).results[0];
    let entry = await read();
    if (entry === undefined) {
      // A client can reconnect faster than its old server saves.
      await Promise.allSettled([channel.settled(), channel.request({ type: 'saved' }, savingMs)]);
      if ((entry = await read()) === undefined) return undefined;
    }
    await channel.request({ type: 'sync' });
    const session = fromText(entry.value) as SavedSession;
    const missedPackets = this.#missed(offset, new Set(session.rooms));
    if (missedPackets === undefined) return undefined;
    this.restored.set(session.sid, { key, offset: channel.offset });
    return { ...session, missedPackets };
  }

  /** Uses up a restored session, and returns what its socket has missed since, for example during middlewares. */
  connect(id: string, rooms: ReadonlySet<string>): unknown[][] {
    const restored = this.restored.get(id);
    if (restored === undefined) return [];
    this.restored.delete(id);
    // Otherwise a client that the server disconnects later could come back with its old rooms.
    this.#channel.track(this.#channel.parts.kv.delete(restored.key), 'cannot delete a recovered session');
    return this.#missed(restored.offset, rooms) ?? [];
  }

  #missed(offset: Offset, rooms: ReadonlySet<string>): unknown[][] | undefined {
    const { parts, log } = this.#channel;
    return parts.backlog?.missed(offset, log.position, this.#namespace, rooms)?.map(([kept, after]) => {
      const packet = (fromText(kept.text) as Message).data as { data: unknown[] };
      return [...packet.data, offsetText(after)];
    });
  }

  /** A session's id is a credential, so readers of the store see only its hash. */
  #keyOf(pid: string): string {
    const hash = createHash('sha256').update(JSON.stringify([this.#namespace, pid]));
    return `sessions/${hash.digest('base64url')}`;
  }
}
