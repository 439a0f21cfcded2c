import type { NodeId } from '@coterie/raft';
import type { LinkDirectory } from './link-directory.js';

/** The first byte of this channel's messages. Releases that do not know it ignore them. */
export const clientUrlsKind = 4;

/** Larger messages are dropped unread. */
const messageBytesMax = 64 * 1024;

/**
 * Exchanges the URLs at which members serve a gateway's clients. They belong to the running process and may change with
 * every start, so they are not replicated. The last URLs of a member are kept while it is down.
 */
export class ClientUrls {
  /** This member's URLs. */
  own: readonly string[] = [];
  readonly #directory: LinkDirectory;
  readonly #send: (link: NodeId, bytes: Uint8Array) => void;
  /** `seenAt` is the value of `#received` after the link's last message. */
  readonly #byLink = new Map<NodeId, { readonly urls: readonly string[]; readonly seenAt: number }>();
  #received = 0;

  constructor(directory: LinkDirectory, send: (link: NodeId, bytes: Uint8Array) => void) {
    this.#directory = directory;
    this.#send = send;
  }

  of(member: NodeId): readonly string[] {
    return this.#byLink.get(this.#directory.linkOfMember(member) ?? 0)?.urls ?? [];
  }

  /**
   * Sends this member's URLs to all others, and asks for theirs.
   *
   * @returns a function that tells whether a member's answer is still expected
   */
  poll(): (member: NodeId) => boolean {
    const links = this.#directory.others.map(({ id }) => id);
    for (const link of this.#byLink.keys()) if (!links.includes(link)) this.#byLink.delete(link);
    const askedAt = this.#received;
    for (const link of links) this.#report(link, true);
    return (member) => {
      const link = this.#directory.linkOfMember(member);
      return link !== undefined && (this.#byLink.get(link)?.seenAt ?? 0) <= askedAt;
    };
  }

  receive(link: NodeId, bytes: Uint8Array): void {
    const message = bytes.length > messageBytesMax ? undefined : decode(bytes);
    if (message === undefined) return;
    this.#byLink.set(link, { urls: message.urls, seenAt: ++this.#received });
    if (message.ask) this.#report(link, false);
  }

  #report(link: NodeId, ask: boolean): void {
    this.#send(link, Buffer.from(String.fromCharCode(clientUrlsKind) + JSON.stringify({ urls: this.own, ask })));
  }
}

function decode(bytes: Uint8Array): { readonly urls: readonly string[]; readonly ask: boolean } | undefined {
  try {
    const { urls, ask } = JSON.parse(Buffer.from(bytes).toString('utf8', 1)) as Record<string, unknown>;
    const valid = Array.isArray(urls) && urls.every((url) => typeof url === 'string');
    return valid ? { urls, ask: ask === true } : undefined;
  } catch {
    return undefined;
  }
}
