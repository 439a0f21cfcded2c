import type { NodeId } from '@coterie/raft';
import { coterieVersion } from '@coterie/system';
import type { UrlsByName } from '../data-dir/identity.js';
import { listOf, parseJson, text } from '../options/shapes.js';
import type { LinkDirectory } from './link-directory.js';
import type { Member } from './member-record.js';

/** The first byte of this channel's messages. */
export const clientUrlsKind = 4;

/** Larger messages are dropped unread. */
const messageBytesMax = 64 * 1024;

/** What a member reports about itself. */
export interface SelfReport {
  readonly urls: readonly string[];
  readonly version?: string | undefined;
  readonly liveBytes?: number | undefined;
}

interface Report extends SelfReport {
  readonly ask: boolean;
  /** The sender's stored URLs of other members. */
  readonly known: UrlsByName;
}

/**
 * Exchanges the URLs at which members serve a gateway's clients. They belong to the running process and may change with
 * every start, so they are not replicated. Health checks must still find a member that is down, so each member stores
 * the last URLs of the others, and passes them on to members that have never heard from it.
 */
export class ClientUrls {
  /** The stored URLs. The owner of the data directory replaces this. */
  store: { read(): UrlsByName; write(urls: UrlsByName): void } = { read: () => [], write: () => undefined };
  /** This member's URLs. */
  own: readonly string[] = [];
  /** The size of this member's keys and values. The owner of the replica replaces this. */
  liveBytes: () => number | undefined = () => undefined;
  readonly #directory: LinkDirectory;
  readonly #send: (link: NodeId, bytes: Uint8Array) => void;
  /** `seenAt` is the value of `#received` after the link's last message. */
  readonly #byLink = new Map<NodeId, SelfReport & { readonly seenAt: number }>();
  #received = 0;

  constructor(directory: LinkDirectory, send: (link: NodeId, bytes: Uint8Array) => void) {
    this.#directory = directory;
    this.#send = send;
  }

  get self(): SelfReport {
    return { urls: this.own, version: coterieVersion, liveBytes: this.liveBytes() };
  }

  /** The last URLs that a member is known to have served. */
  lastOf({ name, incarnation }: Member): readonly string[] {
    return incarnation === '' ? [] : (this.store.read().find(([each]) => each === name)?.[1] ?? []);
  }

  /**
   * Sends this member's URLs to all others, and asks for theirs.
   *
   * @returns a function that returns a member's answer, once it has arrived
   */
  poll(): (member: NodeId) => SelfReport | undefined {
    const links = this.#directory.others.map(({ id }) => id);
    for (const link of this.#byLink.keys()) if (!links.includes(link)) this.#byLink.delete(link);
    const askedAt = this.#received;
    for (const link of links) this.#report(link, true);
    return (member) => {
      const last = this.#byLink.get(this.#directory.linkOfMember(member) ?? 0);
      return last !== undefined && last.seenAt > askedAt ? last : undefined;
    };
  }

  receive(link: NodeId, bytes: Uint8Array): void {
    const message = bytes.length > messageBytesMax ? undefined : decode(bytes);
    if (message === undefined) return;
    this.#byLink.set(link, { ...message, seenAt: ++this.#received });
    if (message.ask) this.#report(link, false);
    this.#remember(this.#directory.nameOfLink(link), message);
  }

  /** An empty list erases nothing: members also report one just after they start and just before they stop. */
  #remember(sender: string | undefined, { urls, known }: Report): void {
    const stored = this.store.read();
    // Later entries win, so a second-hand report only fills gaps.
    const latest = new Map([...known, ...stored]);
    if (sender !== undefined && urls.length > 0) latest.set(sender, urls);
    const { members, others, self } = this.#directory;
    const names = new Set([...members, ...others].map(({ name }) => name));
    const next = [...latest].filter(([name]) => names.has(name) && name !== self.name);
    next.sort(([a], [b]) => (a < b ? -1 : 1));
    if (JSON.stringify(next) !== JSON.stringify(stored)) this.store.write(next);
  }

  #report(link: NodeId, ask: boolean): void {
    const encode = (known: UrlsByName): Uint8Array =>
      Buffer.from(String.fromCharCode(clientUrlsKind) + JSON.stringify({ ...this.self, ask, known }));
    const whole = encode(this.store.read());
    this.#send(link, whole.length > messageBytesMax ? encode([]) : whole);
  }
}

const isUrls = listOf(text);

function isEntry(value: unknown): value is UrlsByName[number] {
  return Array.isArray(value) && typeof value[0] === 'string' && isUrls(value[1]);
}

function decode(bytes: Uint8Array): Report | undefined {
  const { urls, ask, known, version, liveBytes } = (parseJson(bytes.subarray(1)) ?? {}) as Record<string, unknown>;
  if (!isUrls(urls)) return undefined;
  return {
    urls: urls as readonly string[],
    ask: ask === true,
    known: Array.isArray(known) ? known.filter(isEntry) : [],
    version: typeof version === 'string' ? version : undefined,
    liveBytes: typeof liveBytes === 'number' ? liveBytes : undefined,
  };
}
