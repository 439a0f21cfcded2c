import type { LinkFault } from '@coterie/raft';
import { parseUrl } from '@coterie/system';
import type { Announcement } from './announcement.js';

/** An address that may lead to a peer. */
export interface Contact {
  readonly url: string;
  /** When the source last listed it. */
  listedAtMs: number;
  /** When another peer last mentioned it. */
  mentionedAtMs: number;
  /** When its last probe ended. Before the first, when it was found. */
  probedAtMs: number;
  /** An addition to its probe interval: jitter, and a backoff after slow probes. */
  delayMs: number;
  probing: boolean;
  /** The result of the last probe: an answer or a fault. Both are undefined before the first. */
  answer: Announcement | undefined;
  fault: LinkFault | undefined;
}

/** The most addresses that are tracked. A cluster has up to 64 members, each known under two or three addresses. */
export const contactsMax = 512;

/** A silent address stays this long after it was last listed or mentioned, so one partial answer cannot hide it. */
const lingerMs = 2000;

/** The addresses that a peer has discovered, and what answered there. */
export class Contacts {
  readonly #byUrl = new Map<string, Contact>();
  #listedAtMs = -Infinity;
  /** Answers since this time count. They are always the last two at least, however slow the source is. */
  #listedSinceMs = -Infinity;
  #droppedAtMs = -Infinity;

  get all(): readonly Contact[] {
    return [...this.#byUrl.values()];
  }

  get(url: string): Contact | undefined {
    return this.#byUrl.get(keyOf(url));
  }

  /** Records the source's current answer. */
  listed(urls: readonly string[], nowMs: number): void {
    this.#listedSinceMs = Math.min(this.#listedAtMs, nowMs - lingerMs);
    this.#listedAtMs = nowMs;
    for (const contact of this.#add(urls, nowMs)) contact.listedAtMs = nowMs;
  }

  isListed(contact: Contact): boolean {
    return contact.listedAtMs >= this.#listedSinceMs && contact.listedAtMs > -Infinity;
  }

  mentioned(urls: readonly string[], nowMs: number): void {
    for (const contact of this.#add(urls, nowMs)) contact.mentionedAtMs = nowMs;
  }

  /** Whether addresses were dropped lately because of {@link contactsMax}. The view is then incomplete. */
  overflows(nowMs: number): boolean {
    return nowMs - this.#droppedAtMs <= lingerMs;
  }

  /** A peer's probe is newer than its last answer. */
  refresh(announcement: Announcement): void {
    for (const contact of this.#byUrl.values())
      if (contact.answer?.incarnation === announcement.incarnation) contact.answer = announcement;
  }

  /** Forgets the addresses that are no longer listed or mentioned, unless `keep` wants them. */
  prune(nowMs: number, keep: (contact: Contact) => boolean): void {
    for (const [key, contact] of this.#byUrl)
      if (!this.isListed(contact) && nowMs - contact.mentionedAtMs > lingerMs && !keep(contact))
        this.#byUrl.delete(key);
  }

  /** One announcement for each peer that answers, under however many addresses. */
  peers(): readonly Announcement[] {
    const answers = this.all.flatMap(({ answer }) => answer ?? []);
    return [...new Map(answers.map((answer) => [answer.incarnation, answer])).values()];
  }

  #add(urls: readonly string[], nowMs: number): readonly Contact[] {
    return urls.flatMap((url) => {
      const known = this.get(url);
      if (known !== undefined) return known;
      if (this.#byUrl.size >= contactsMax) {
        this.#droppedAtMs = nowMs;
        return [];
      }
      const times = { listedAtMs: -Infinity, mentionedAtMs: -Infinity, probedAtMs: nowMs, delayMs: 0 };
      const contact: Contact = { url, ...times, probing: false, answer: undefined, fault: undefined };
      this.#byUrl.set(keyOf(url), contact);
      return contact;
    });
  }
}

/** Ignores differences of spelling: case, a default port, a trailing slash, the notation of an IPv6 address. */
export function keyOf(url: string): string {
  return parseUrl(url)?.href ?? url;
}
