import type { ConfState, NodeId, TransportPeer } from '@coterie/raft';
import type { AddressBook, BookEntry } from '../data-dir/address-book.js';
import type { Founder } from '../data-dir/identity.js';
import { assignedBeforeDrop } from './member-intent.js';
import type { Member } from './member-record.js';
import { removalsOf } from './removals.js';
import { crc32c } from '@coterie/wal';

/** A link that the transport should keep. */
export interface Link extends TransportPeer {
  /** Its member is gone, so its faults are not reported. */
  readonly quiet?: true;
}

/** Everything that decides which links a member keeps. */
export interface LinkSources {
  readonly selfId: NodeId | undefined;
  readonly selfLink: NodeId;
  /** `cluster.peers`. */
  readonly listed: Readonly<Record<string, string>>;
  readonly founders: readonly Founder[];
  /** The configuration that is applied here. It may be older than the book. */
  readonly applied: AddressBook | undefined;
  readonly book: AddressBook | undefined;
  /** Whether the transport carries requests, so that a peer without a link can still ask for the members. */
  readonly sparse: boolean;
  /** Whether a learner also keeps links to other learners. */
  readonly toLearners?: boolean;
}

/** The link of a founder. Undefined for any other name. */
export function founderLink(founders: readonly Founder[], name: string): NodeId | undefined {
  const place = founders.findIndex((founder) => founder.name === name);
  return place < 0 ? undefined : (founders[place]!.link ?? place + 1);
}

/** The book of a configuration. Leaving a joint configuration rewrites no record, so it has a version of its own. */
export function bookOf(
  members: readonly Member[],
  conf: ConfState | undefined,
  founders: readonly Founder[],
): AddressBook {
  const rev = Math.max(0, ...members.map((member) => member.rev ?? 0));
  const joint = conf !== undefined && conf.votersOutgoing.length > 0;
  const entries = members.map(({ id, name, url, incarnation, link }): BookEntry => {
    const voter = conf === undefined || conf.voters.includes(id) || conf.votersOutgoing.includes(id);
    return { id, name, url, incarnation, link: link ?? founderLink(founders, name) ?? 0, voter };
  });
  const removed = removalsOf(members).names.map(([name]) => name);
  const names = founders.map(({ name }) => name);
  const dropped = names.filter((name) => assignedBeforeDrop(name, members) !== undefined);
  return {
    version: rev === 0 ? 0 : 2 * rev + (joint ? 0 : 1),
    members: entries,
    retired: names.filter((name) => removed.includes(name)),
    ...(dropped.length > 0 && { dropped }),
  };
}

/** The log index of the change that a book describes. */
export function revOf({ version }: Pick<AddressBook, 'version'>): number {
  return Math.floor(version / 2);
}

/**
 * The address of a member: from the static list if that names it, or else from its record. A founder's entry in the
 * list does not apply to a later member that only reuses the name.
 */
export function configuredAddress(
  { name, url, link }: Pick<BookEntry, 'name' | 'url' | 'link'>,
  { listed, founders }: Pick<LinkSources, 'listed' | 'founders'>,
): string {
  return Object.hasOwn(listed, name) && (founderLink(founders, name) ?? link) === link ? listed[name]! : url;
}

/** The links to other peers that a member needs. */
export function wantedLinks(sources: LinkSources): readonly Link[] {
  const { selfId, selfLink, applied, book, sparse } = sources;
  const entries = [...(applied?.members ?? []), ...(book?.members ?? [])];
  const votes = (matches: (entry: BookEntry) => boolean): boolean => entries.some((e) => e.voter && matches(e));
  // Without channels, learners have nothing to send to each other.
  const votersOnly = sparse && sources.toLearners !== true && book !== undefined && !votes(({ id }) => id === selfId);
  const links = new Map<NodeId, Link>(founderLinks(sources).map((link) => [link.id, link]));
  for (const entry of entries) {
    const { link: id, name } = entry;
    const address = configuredAddress(entry, sources);
    const past = book?.members.every(({ link }) => link !== id) === true;
    // A later member with the same name and address would take these dials for a misconfigured peer's.
    const superseded = entries.some((e) => e.id > entry.id && e.link !== id && e.name === name && e.url === entry.url);
    if (superseded || (votersOnly && !votes(({ link }) => link === id))) links.delete(id);
    else links.set(id, past ? { id, name, address, quiet: true } : { id, name, address });
  }
  return [...links.values()].filter(({ id, address }) => id !== selfLink && id !== 0 && address !== '');
}

/** Listed founders are dialed even while they are not members: after a restore or a recovery, they have yet to join. */
function founderLinks({ listed, founders, applied, book, sparse }: LinkSources): readonly Link[] {
  // A book that an earlier release has stored does not name the dropped founders.
  const { members = [], retired = [], dropped = [] } = (applied?.version === book?.version ? applied : book) ?? {};
  return founders.flatMap((founder): Link[] => {
    const { name, url } = founder;
    const id = founderLink(founders, name)!;
    const link = { id, name, address: configuredAddress({ name, url, link: id }, { listed, founders }) };
    if (applied === undefined && book === undefined) return [link];
    if (!Object.hasOwn(listed, name) || founder.link !== undefined) return [];
    const isTaken = members.some((member) => member.name === name || member.url === link.address);
    const isGone = isTaken || retired.includes(name) || dropped.includes(name);
    if (!isGone || members.some((member) => member.link === id)) return [link];
    // Without requests, only the link can tell a returning founder that it was removed.
    return sparse ? [] : [{ ...link, quiet: true }];
  });
}

/** Lower ids are positions in a static list. */
const hashedMin = 1024;
/** Ids stay below 2^31, so that a custom transport can encode them in 32 bits. */
const hashedCount = 2 ** 31 - hashedMin;

/**
 * The link id of a member that is not in the founders' static list. A member keeps it when its address changes. The
 * leader refuses a join whose id collides with another member's.
 */
export function linkIdOf(name: string, url: string): NodeId {
  return hashedMin + (crc32c(Buffer.from(`${name} ${url}`, 'utf8')) % hashedCount);
}
