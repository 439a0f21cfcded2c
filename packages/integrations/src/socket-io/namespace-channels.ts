import { createHash } from 'node:crypto';
import { hasCode } from '@coterie/errors';
import { onceAborted, type ChannelGap, type ChannelMessage, type ChannelSubscription, type Kv } from '@coterie/kv';
import { clockOf, sleep } from '@coterie/recipes/runtime';
import { decodeMessage, encodeMessage, headOf, messageTypes, type Envelope } from './cluster-messages.js';
import type { Report } from './report.js';

/** What {@link NamespaceChannels} needs. */
export interface NamespaceChannelsParts {
  readonly kv: Kv;
  readonly namespace: string;
  /** The id of this server. */
  readonly uid: string;
  readonly report: Report;
  readonly onMessage: (message: Envelope) => void;
  /** Called when delivery starts, breaks or resumes. It must not reject. */
  readonly onChange: (isReceiving: boolean) => Promise<void>;
}

/** The wait before failed subscriptions are tried again. */
const retryMs = 1_000;
const nameLengthMax = 200;

/** Clients choose the names of dynamic namespaces, which can be too long for a channel, or ill-formed text. */
function folderOf(namespace: string): string {
  const escaped = encodeURIComponent(Buffer.from(namespace).toString());
  return escaped.length <= nameLengthMax ? escaped : createHash('sha256').update(escaped).digest('hex');
}

/** One server's channels for one namespace: `NAMESPACE/all` reaches every server, and `NAMESPACE/to/ID` one. */
export class NamespaceChannels {
  readonly #parts: NamespaceChannelsParts;
  readonly #all: string;
  readonly #to: string;
  readonly #ownHead: string;
  readonly #stop = new AbortController();
  #attempt: AbortController | undefined;

  constructor(parts: NamespaceChannelsParts) {
    const folder = folderOf(parts.namespace);
    this.#parts = parts;
    this.#all = `${folder}/all`;
    this.#to = `${folder}/to/`;
    this.#ownHead = headOf(parts.uid);
  }

  /** Resolves when the first attempt has succeeded or failed. Further ones follow until `unsubscribe`. */
  async subscribe(): Promise<void> {
    const { kv, uid, report, onChange } = this.#parts;
    if (this.#stop.signal.aborted) return;
    const attempt = (this.#attempt = new AbortController());
    const { signal } = attempt;
    const fail = (error: unknown): void => {
      if (signal.aborted) return;
      attempt.abort();
      report('this server does not receive the messages of the others', error);
      if (!hasCode(error, 'ERR_CLOSED'))
        void sleep(retryMs, clockOf(kv), this.#stop.signal).then(() => this.subscribe());
    };
    const onGap = ({ resumed }: ChannelGap): Promise<void> => {
      report('messages of other servers may be missing', 'a member or a connection was unavailable');
      return onChange(resumed);
    };
    let subscriptions: ChannelSubscription[];
    try {
      subscriptions = await Promise.all([
        kv.subscribe(this.#all, this.#receive, { signal, onGap }),
        // Both subscriptions have the same gaps.
        kv.subscribe(this.#to + uid, this.#receive, { signal, onGap: () => undefined }),
      ]);
    } catch (error) {
      fail(error);
      return;
    }
    for (const { signal: ended } of subscriptions)
      if (ended.aborted) fail(ended.reason);
      else onceAborted(ended, () => fail(ended.reason));
    if (!signal.aborted) await onChange(true);
  }

  unsubscribe(): void {
    this.#stop.abort();
    this.#attempt?.abort();
  }

  /** The ids of the other reachable servers that have this namespace. */
  async otherServers(): Promise<string[]> {
    const counts = await this.#parts.kv.subscribers({ prefix: this.#to }, { signal: this.#attempt?.signal });
    return counts.map(({ channel }) => channel.slice(this.#to.length)).filter((uid) => uid !== this.#parts.uid);
  }

  /**
   * Encodes a message at once, because its data can change, and returns a function that sends it to one server or to
   * all. Failures are reported, because Socket.IO would hide the error or crash.
   *
   * @throws TypeError only to a `serverSideEmit` without a callback, for a BigInt or a cycle, as with Redis.
   *   A client cannot send those. It can send data that is too deep or too large, and relaying that must not throw.
   */
  prepare(sender: string, type: number, data: object | undefined, to?: string): () => Promise<void> {
    try {
      const text = encodeMessage(sender, type, data);
      return () => this.#parts.kv.publish(to === undefined ? this.#all : this.#to + to, text).catch(this.#notSent);
    } catch (error) {
      if (error instanceof TypeError && type === messageTypes.emit && !('requestId' in Object(data))) throw error;
      this.#parts.report('cannot send a message, acknowledgement or reply that has no JSON form', error);
      return () => Promise.resolve();
    }
  }

  readonly #notSent = (error: unknown): void => {
    this.#parts.report('messages may have reached only the clients of this server', error);
  };

  readonly #receive = ({ value }: ChannelMessage): void => {
    if (value.startsWith(this.#ownHead)) return;
    let message: Envelope | undefined;
    try {
      message = decodeMessage(value);
      this.#parts.onMessage(message);
    } catch (error) {
      this.#parts.report(message === undefined ? 'skipped a message' : 'a handler failed', error);
    }
  };
}
