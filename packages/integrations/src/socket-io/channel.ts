import { CoterieError, describeThrown } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { TaskScope } from '@coterie/recipes/runtime';
import { clearTimeout, setImmediate, setTimeout } from '@coterie/system';
import type { Kept, Offset } from './backlog.js';
import { MessageLog, type MessageLogParts } from './message-log.js';
import { fromText, toText } from './message-text.js';
import { newServerId, Requests, type Ack } from './requests.js';

/** What servers send each other. Servers of other releases ignore the types that they do not know. */
export interface Message {
  readonly type: 'broadcast' | 'join' | 'leave' | 'disconnect' | 'fetch' | 'emit' | 'sync' | 'save' | 'reply' | 'ack';
  readonly namespace?: string;
  readonly rooms?: readonly string[];
  readonly except?: readonly string[];
  readonly flags?: object | undefined;
  readonly data?: unknown;
  /** Of a request, and of its replies and acknowledgements. */
  readonly request?: number;
  /** Of a broadcast that is kept for connection state recovery. */
  readonly sequence?: number;
  readonly error?: string;
}

/** A namespace's handler. What it returns for a request is the reply. */
export type Receiver = (message: Message, sender: string) => readonly unknown[] | Promise<readonly unknown[]>;

/** What a {@link Channel} needs. */
export type ChannelParts = Pick<MessageLogParts, 'ttlMs' | 'report' | 'backlog'> & { readonly kv: Kv };

/** A request's default timeout exceeds a lease's TTL by this, so that it outlasts a server that has just crashed. */
const replyMs = 5_000;
const closeRounds = 3;

/** The messages and requests of one Socket.IO server, for all its namespaces. */
export class Channel {
  readonly id = newServerId();
  readonly receivers = new Map<string, Receiver>();
  readonly log: MessageLog;
  readonly parts: ChannelParts;
  /** The adapters that are not closed. */
  readonly adapters = new Set<object>();
  closing: Promise<void> | undefined;
  #closed = false;
  readonly #requests = new Requests<number>(timedOut);
  readonly #writes = new Set<Promise<unknown>>();
  /** The pending writes that carry messages. */
  readonly #sends = new Set<Promise<unknown>>();
  readonly #scope = new TaskScope(() => this.close());
  #counter = 0;

  constructor(parts: ChannelParts) {
    this.parts = parts;
    this.#scope.closeWith(parts.kv, 'resources');
    this.log = new MessageLog({
      ...parts,
      kv: parts.kv.withEncoding({ value: 'bytes' }),
      id: this.id,
      onMessage: (line, sender, position, live) => {
        this.#receive(line, sender, position, live).catch((error: unknown) => parts.report('a handler failed', error));
      },
      onDeparture: (id) => this.#requests.depart(id, { mayHaveMissed: false }),
    });
  }

  /** What a client has received if it is connected to this server now. */
  get offset(): Offset {
    return { position: this.log.position, sender: this.id, sequence: this.#counter };
  }

  /** A number for a request or a broadcast. */
  next(): number {
    return ++this.#counter;
  }

  /** Sends a message to one server or to all. Throws if it has no JSON form. Other failures are reported. */
  send(message: Message, to = ''): Promise<void> {
    const text = toText(message);
    const sent = this.log.outbox.send(`${to}\t${text}`);
    const { sequence } = message;
    const uncommitted = this.parts.backlog?.uncommitted;
    if (sequence !== undefined && !this.#closed) {
      uncommitted?.set(sequence, keptOf(message, this.id, text));
      sent.catch(() => uncommitted?.delete(sequence));
    }
    this.track(sent, 'messages may have reached only the clients of this server');
    this.#sends.add(sent);
    return sent;
  }

  /** Makes `close` wait for a write, and reports its failure. */
  track(write: Promise<unknown>, what: string): void {
    if (this.#writes.has(write)) return;
    this.#writes.add(write);
    void write
      .catch((error: unknown) => this.parts.report(what, error))
      .then(() => this.#writes.delete(write) && this.#sends.delete(write));
  }

  /** Resolves when the pending messages are committed and this server is listed. */
  async flush(): Promise<void> {
    await Promise.all([...this.#sends, this.log.starting && this.request({ type: 'sync' })]);
  }

  /**
   * Collects the replies of the other servers in `values`. Servers that depart are not waited for. `'sync'` needs no
   * reply, and so resolves once this server has read the log up to now.
   */
  request(
    message: Message,
    timeoutMs = this.parts.ttlMs + replyMs,
    values: unknown[] = [],
    ack?: Ack,
  ): Promise<unknown[]> {
    const id = this.next();
    if (this.#closed) return Promise.reject(closed());
    const result = this.#requests.start(id, timeoutMs, values, ack);
    (async () => this.send({ ...message, request: id }))().catch((error: unknown) =>
      this.#requests.fail(id, error as Error),
    );
    return result;
  }

  /** Waits up to a lease's TTL for pending requests and writes, and leaves the list of servers. Idempotent. */
  close(): Promise<void> {
    return (this.closing ??= this.#close());
  }

  async #close(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise((resolve) => (timer = setTimeout(resolve, this.parts.ttlMs)));
    // Disconnect handlers have just run. They often send a request, and then another with its result.
    for (let round = 0; round < closeRounds; round++) {
      await Promise.race([late, Promise.allSettled([this.#requests.ended(), ...this.#writes])]);
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.#closed = true;
    this.#requests.failAll(closed());
    await Promise.race([late, Promise.allSettled([this.log.close(), ...this.#writes])]);
    this.#scope.detach();
    clearTimeout(timer);
  }

  async #receive(line: string, sender: string, position: bigint, live: boolean): Promise<void> {
    const tab = line.indexOf('\t');
    if (tab > 0 && line.slice(0, tab) !== this.id) return;
    const text = line.slice(tab + 1);
    const message = fromText(text) as Message;
    const { type, request: id = 0, sequence, data, error } = message;
    const { backlog } = this.parts;
    if (sequence !== undefined && backlog !== undefined) {
      backlog.add(keptOf(message, sender, text), position);
      if (sender === this.id) backlog.committed(sequence);
    }
    if (!live) return;
    const requests = this.#requests;
    // The servers that are listed at a request's position in the log are those that receive it.
    if (sender === this.id) requests.expect(id, type === 'sync' ? [] : this.log.servers);
    else if (type === 'ack') requests.acknowledge(id, sender, data);
    else if (type === 'reply' && error === undefined) requests.reply(id, sender, (data ?? []) as unknown[]);
    else if (type === 'reply')
      requests.fail(id, new CoterieError('ERR_PROTOCOL', { message: `another server could not reply: ${error}` }));
    else if (type !== 'sync') await this.#handle(message, sender);
  }

  async #handle(message: Message, sender: string): Promise<void> {
    const { request } = message;
    try {
      // A server that lacks a dynamic namespace replies too, with nothing.
      const data = await this.receivers.get(message.namespace ?? '')?.(message, sender);
      if (request !== undefined) void this.send({ type: 'reply', request, data }, sender);
    } catch (error) {
      if (request !== undefined) void this.send({ type: 'reply', request, error: describeThrown(error) }, sender);
      throw error;
    }
  }
}

const closed = (): CoterieError => new CoterieError('ERR_CLOSED', { message: 'the Socket.IO adapter is closed' });

function timedOut(timeoutMs: number, missing: number | undefined): CoterieError {
  const cause = missing === undefined ? 'no commit' : `no reply from ${missing} of the servers`;
  return new CoterieError('ERR_TIMEOUT', { message: `${cause} within ${timeoutMs} ms` });
}

function keptOf(
  { namespace = '', rooms = [], except = [], sequence = 0 }: Message,
  sender: string,
  text: string,
): Kept {
  return { sender, sequence, namespace, rooms, except, json: new TextEncoder().encode(text) };
}
