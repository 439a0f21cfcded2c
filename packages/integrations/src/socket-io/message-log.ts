import { CoterieError } from '@coterie/errors';
import { onceAborted, type Kv, type Lease } from '@coterie/kv';
import { clockOf, repeat, revisionIsGone, sleep } from '@coterie/recipes/runtime';
import { wallNow } from '@coterie/system';
import { backlogMax, type Backlog } from './backlog.js';
import { batchMessages, Outbox, parseFrame, Reassembler } from './frames.js';

const logPrefix = 'log/';
const messagesKey = `${logPrefix}messages`;
const serversPrefix = `${logPrefix}servers/`;
/** The most frames that a new server loads. It receives nothing until it has them. */
const loadedFramesMax = 20_000;

const positionOf = (revision: number, index: number): bigint =>
  BigInt(revision) * BigInt(batchMessages) + BigInt(index);

/** The position after all messages of a revision. */
const endOf = (revision: number): bigint => positionOf(revision, batchMessages - 1);

/** What a {@link MessageLog} needs. */
export interface MessageLogParts {
  readonly kv: Kv<string, Uint8Array>;
  readonly id: string;
  readonly ttlMs: number;
  readonly backlog: Backlog | undefined;
  /** @param live false for a message from before this server followed the log */
  readonly onMessage: (line: string, sender: string, position: bigint, live: boolean) => void;
  readonly onDeparture: (id: string) => void;
  readonly report: (what: string, error: unknown) => void;
}

/** One server's end of the log that all servers share, and its entry in their list. */
export class MessageLog {
  /** The other servers. Each receives every message after the current position, or departs. */
  readonly servers = new Set<string>();
  /** The position of the last message that was read, or 0. */
  position = 0n;
  /** The position at which this server began to read. */
  firstPosition = 0n;
  readonly outbox: Outbox;
  /** Until this server follows the log and is listed for the first time: resolves then. */
  starting: Promise<void> | undefined;
  readonly #parts: MessageLogParts;
  readonly #closing = new AbortController();
  readonly #following: Promise<void>;
  readonly #frames = new Reassembler();
  /** Where the watch resumes after an error. */
  #revision: number | undefined;
  #listing: Promise<void> | undefined;
  #lease: Lease | undefined;
  #listAgain: (() => void) | undefined;
  #started!: () => void;

  constructor(parts: MessageLogParts) {
    this.#parts = parts;
    this.starting = new Promise((resolve) => (this.#started = resolve));
    // A request must be seen in the log, so messages wait for the watch. In an outage, they then fail by themselves.
    const opened = Promise.race([this.starting, sleep(parts.ttlMs, clockOf(parts.kv), this.#closing.signal)]);
    this.outbox = new Outbox(parts.id, opened, async (frame) => parts.kv.put(messagesKey, frame));
    this.#following = this.#repeat('cannot receive the messages of other servers', (progress) =>
      this.#follow(progress),
    );
  }

  /** Stops reading, and removes this server from the list. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#listAgain?.();
    await Promise.all([this.#following, this.#listing]);
    await this.#lease?.close();
  }

  #repeat(what: string, work: (progress: () => void) => Promise<void>): Promise<void> {
    const [{ kv, report }, { signal }] = [this.#parts, this.#closing];
    // Even a passing error can cost messages, so `report` gets them all.
    return repeat(
      { clock: clockOf(kv), signal, logger: undefined, what, onError: (error) => report(what, error) },
      work,
    );
  }

  async #follow(progress: () => void): Promise<void> {
    const { signal } = this.#closing;
    this.#revision ??= await this.#load();
    await using watch = this.#parts.kv.watch({ prefix: logPrefix }, { fromRevision: this.#revision + 1, signal });
    this.#listAgain?.();
    this.#listing ??= this.#repeat('cannot announce this server', () => this.#list());
    try {
      for await (const { revision, events } of watch) {
        this.#revision = revision;
        progress();
        for (const { type, entry } of events) {
          if (entry.key !== messagesKey) this.#update(entry.key, type === 'put');
          if (type === 'delete') this.#frames.partial.delete(entry.key.slice(serversPrefix.length));
          else if (entry.key === messagesKey) this.#read(entry, true);
        }
      }
    } catch (error) {
      if (revisionIsGone(error)) this.#revision = undefined;
      throw error;
    }
    throw new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
  }

  /** Starts at the current revision, and returns it. */
  async #load(): Promise<number> {
    // Linearizable, so that a member that is catching up does not deliver old messages to new clients.
    const opts = { keysOnly: true, signal: this.#closing.signal } as const;
    const { revision, entries } = await this.#parts.kv.range({ prefix: logPrefix }, opts);
    const listed = new Set(entries.map(({ key }) => key));
    for (const key of [...this.servers].map((id) => serversPrefix + id)) this.#update(key, listed.has(key));
    for (const key of listed) this.#update(key, true);
    this.#frames.partial.clear();
    await this.#loadBacklog(revision);
    this.position = endOf(revision);
    this.firstPosition ||= this.position;
    return revision;
  }

  #update(key: string, present: boolean): void {
    if (!key.startsWith(serversPrefix)) return;
    const id = key.slice(serversPrefix.length);
    if (id === this.#parts.id) {
      if (!present) this.#listAgain?.();
    } else if (present) this.servers.add(id);
    else if (this.servers.delete(id)) this.#parts.onDeparture(id);
  }

  #read(entry: { value: Uint8Array; modRevision: number }, live: boolean): void {
    const frame = parseFrame(entry.value);
    if (frame === undefined) return;
    const lines = this.#frames.add(frame);
    // The start of this batch is lost, so no recovery may pass it.
    if (lines.length === 0 && frame.index === frame.count - 1) this.#parts.backlog?.reset(endOf(entry.modRevision));
    for (const [index, line] of lines.entries()) {
      const position = positionOf(entry.modRevision, index);
      if (live) this.position = position;
      this.#parts.onMessage(line, frame.sender, position, live);
    }
  }

  /** A server that has just started must be able to recover the clients of the one that it replaces. */
  async #loadBacklog(revision: number): Promise<void> {
    const { backlog, kv } = this.#parts;
    if (backlog === undefined) return;
    const loaded: { value: Uint8Array; modRevision: number }[] = [];
    let [bytes, completeAfter] = [0, endOf(0)];
    const sinceMs = wallNow() - backlog.keepMs;
    for await (const event of kv.history(messagesKey, { revision, signal: this.#closing.signal })) {
      if (event.type === 'delete') continue;
      const { value, modRevision, version } = event.entry;
      loaded.push(event.entry);
      // Older frames may be compacted.
      completeAfter = endOf(version === 1 ? 0 : modRevision - 1);
      if (loaded.length === loadedFramesMax) break;
      if ((bytes += value.length) > backlogMax || (parseFrame(value)?.sentAtMs ?? 0) < sinceMs) break;
    }
    backlog.reset(completeAfter);
    for (const entry of loaded.reverse()) this.#read(entry, false);
  }

  /** A lost lease is not revoked. The key moves to a new one, so the server stays listed if it was only in doubt. */
  async #list(): Promise<void> {
    const { kv, id, ttlMs } = this.#parts;
    const { signal } = this.#closing;
    const again = new Promise<void>((resolve) => (this.#listAgain = resolve));
    if (this.#lease?.held !== true) {
      this.#lease = await kv.lease({ ttlMs, signal });
      onceAborted(this.#lease.signal, () => this.#listAgain?.());
    }
    await kv.put(serversPrefix + id, new Uint8Array(), { lease: this.#lease, signal });
    this.starting = undefined;
    this.#started();
    await again;
  }
}
