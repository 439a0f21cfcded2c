import type { ConfState, MemberRecord, NodeId, TransportPeer } from '@coterie/raft';
import type { AddressBook, BookEntry } from '../data-dir/address-book.js';
import type { Founder, Identity } from '../data-dir/identity.js';
import { bookOf, configuredAddress, founderLink, linkIdOf, wantedLinks, type Link } from './link-table.js';
import { decodeMember, type Member } from './member-record.js';

/** The link of a member that has left is kept for this many heartbeats, so that it can learn of its removal. */
const lingerTicks = 30;
/** An address that a member reported itself is tried for at least this many heartbeats. */
const hintTicks = 30;
/** The most senders that are bound to links before any configuration lists them. */
const heardMax = 64;

/** An address at which a member says it is, in place of the configured one. */
interface Hint {
  readonly configured: string;
  readonly reported: string;
  /** The one of the two that is dialed now. */
  readonly url: string;
  readonly sinceTick: number;
}

/**
 * Maps members to links, and links to addresses. It combines `cluster.peers`, the member records and the address book.
 *
 * A transport addresses links. A listed founder's link is the position of its name in the sorted list, so the founders
 * agree on links before any has a member id. Other members have the link in their record. Raft addresses members, whose
 * ids are never reused. A wiped peer keeps its link under a new id, and messages for the old id are dropped.
 */
export class LinkDirectory {
  /** The address that this peer advertises. */
  url: string;
  /** Whether the transport carries requests. Learners then keep no links to each other. */
  sparse = false;
  /** Called after the links or the local link have changed. */
  onLinks: () => void = () => undefined;
  /** Called with each newer address book. */
  onBook: (book: AddressBook) => void = () => undefined;
  /** `cluster.peers`. Empty if there is none. */
  readonly listed: Readonly<Record<string, string>>;
  readonly #name: string;
  readonly #listedLinks: readonly TransportPeer[];
  #self!: TransportPeer;
  #others: readonly Link[] = [];
  /** Whether channels are in use, which need a link between any two members. */
  #linksAll = false;
  #channelsOnly: readonly Link[] = [];
  #byLink: ReadonlyMap<NodeId, Link> = new Map();
  #memberId: NodeId | undefined;
  #founders: readonly Founder[] | undefined;
  #members: readonly Member[] = [];
  #applied: AddressBook | undefined;
  #book: AddressBook | undefined;
  /** The links of all known member ids. */
  #linkOf = new Map<NodeId, NodeId>();
  /** Senders that are in no known configuration yet. A new member needs them to answer the leader. */
  readonly #heard = new Map<NodeId, NodeId>();
  readonly #lingering = new Map<NodeId, { readonly link: Link; readonly untilTick: number }>();
  readonly #hints = new Map<NodeId, Hint>();
  #ticks = 0;

  constructor(name: string, peers: Readonly<Record<string, string>>, url = peers[name] ?? '') {
    this.#name = name;
    this.listed = peers;
    this.url = url;
    const names = Object.keys(peers).sort();
    this.#listedLinks = names.map((each, i) => ({ id: i + 1, name: each, address: peers[each]! }));
    this.enter({});
  }

  // ------------------------------------------------------------------------------------------------------------- links

  get self(): TransportPeer {
    return this.#self;
  }

  get others(): readonly Link[] {
    return this.#others;
  }

  /** The links that only channels use: a learner's to the other learners. Their state is nobody's problem. */
  get channelsOnly(): readonly Link[] {
    return this.#channelsOnly;
  }

  /** The links to all other members. */
  get memberLinks(): readonly NodeId[] {
    const links = [...this.#others, ...this.#channelsOnly];
    return links.filter(({ id, quiet }) => !quiet && this.memberOfLink(id) !== undefined).map(({ id }) => id);
  }

  /** From now on, keeps a link to every member. */
  linkAllMembers(): void {
    this.#linksAll = true;
    this.#refresh();
  }

  /** All links, the local one included, ordered by name. */
  get links(): readonly Link[] {
    return [this.#self, ...this.#others].sort((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)));
  }

  /** The founders' names on a member, or else the static list's. */
  get names(): readonly string[] {
    const names = (this.#founders ?? this.#listedLinks).map(({ name }) => name).sort();
    return names.length === 0 ? [this.#name] : names;
  }

  /** Whether this peer's options have a static list that names it. */
  get hasList(): boolean {
    return Object.hasOwn(this.listed, this.#name);
  }

  /** Whether another peer has the same {@link names}. */
  isSameList(names: readonly string[]): boolean {
    const own = this.names;
    return names.length === own.length && own.every((name, i) => names[i] === name);
  }

  /** The link of the newest member with this name. */
  linkNamed(name: string): TransportPeer | undefined {
    if (name === this.#name) return this.#self;
    const newest = this.#entries.findLast((entry) => entry.name === name);
    return this.#byLink.get(newest?.link ?? 0) ?? this.#others.find((link) => link.name === name);
  }

  nameOfLink(link: NodeId): string | undefined {
    return this.#byLink.get(link)?.name;
  }

  // ----------------------------------------------------------------------------------------------------------- members

  /** The members of the applied configuration. Empty until one is applied. */
  get members(): readonly Member[] {
    return this.#members;
  }

  /** The version of the applied configuration. See {@link AddressBook.version}. */
  get version(): number {
    return this.#applied?.version ?? 0;
  }

  /** The newest known configuration. Undefined while the founders' static list describes the cluster. */
  get book(): AddressBook | undefined {
    return this.#book;
  }

  /** Starts from a directory's identity. A peer that is not a member has only the links of its static list. */
  enter({ memberId, founders, link, book }: Pick<Identity, 'memberId' | 'founders' | 'link' | 'book'>): void {
    const name = this.#name;
    const listed = this.#listedLinks.find((each) => each.name === name);
    const member = memberId !== undefined && founders !== undefined;
    const id = link ?? (member ? founderLink(founders, name) : undefined) ?? listed?.id ?? linkIdOf(name, this.url);
    if (memberId !== this.#memberId || !member) {
      [this.#members, this.#applied, this.#book, this.#others] = [[], undefined, undefined, []];
      this.#lingering.clear();
      this.#hints.clear();
    }
    this.#self = { id, name, address: listed?.address ?? this.url };
    this.#memberId = memberId;
    this.#founders = member ? founders : undefined;
    if (member && book !== undefined && book.version > (this.#book?.version ?? 0)) this.#book = book;
    this.#heard.clear();
    this.#refresh();
  }

  /** A configuration was applied. @throws CoterieError ERR_CORRUPT */
  apply(records: readonly MemberRecord[], conf?: ConfState): void {
    this.#members = records.map(decodeMember);
    this.#applied = bookOf(this.#members, conf, this.#foundersOrList);
    this.#heard.clear();
    if (!this.learn(this.#applied)) this.#refresh();
  }

  /** Adopts a book of this cluster. @returns whether it was newer */
  learn(book: AddressBook): boolean {
    if (book.version <= (this.#book?.version ?? 0)) return false;
    this.#book = book;
    this.#refresh();
    this.onBook(book);
    return true;
  }

  /** Whether this incarnation is a member in any known configuration. */
  knows(name: string, incarnation: string): boolean {
    return this.#entry(name, incarnation) !== undefined;
  }

  /** The link of a member, if this peer keeps one to it. */
  linkOfMember(id: NodeId): NodeId | undefined {
    const link = this.#linkOf.get(id) ?? this.#heard.get(id);
    return link !== undefined && this.#byLink.has(link) ? link : undefined;
  }

  /** The newest known member that uses a link. */
  memberOfLink(link: NodeId): NodeId | undefined {
    let newest: NodeId | undefined;
    for (const [id, each] of this.#linkOf) if (each === link && (newest === undefined || id > newest)) newest = id;
    return newest;
  }

  /** The member that used this link before any configuration listed it. */
  heardOn(link: NodeId): NodeId | undefined {
    for (const [id, each] of this.#heard) if (each === link) return id;
    return undefined;
  }

  /** Whether a message from `member` may arrive over this link. An unknown member is bound to the link. */
  admits(link: NodeId, member: NodeId): boolean {
    if (!this.#byLink.has(link)) return false;
    const known = this.#linkOf.get(member) ?? this.#heard.get(member);
    if (known !== undefined) return known === link;
    // A peer with a configuration knows its members. One without hears only from the few that fill its log.
    if (this.#heard.size >= heardMax) return false;
    this.#heard.set(member, link);
    return true;
  }

  // --------------------------------------------------------------------------------------------------------- addresses

  /** The address of a member for display: the configured one, unless its record's address is dialed instead. */
  urlOf({ name, url, link }: Pick<Member, 'name' | 'url' | 'link'>): string {
    const founders = this.#foundersOrList;
    const id = link ?? founderLink(founders, name) ?? 0;
    if (this.#hints.get(id)?.url === url) return url;
    return configuredAddress({ name, url, link: id }, { listed: this.listed, founders });
  }

  /**
   * Dials a member at the address that it reports itself. Call it only while the link's address fails. If the reported
   * address fails too, a later call returns to the configured one. Each gets the same time: the fault of the other one
   * is still known at first, and a member behind a proxy can be reached only at the configured one.
   *
   * The static list is overridden only where it still has a founder's first address, or is left from the cluster
   * that a restore has replaced.
   */
  hint(name: string, incarnation: string, url: string, isRestored = false): void {
    const entry = this.#entry(name, incarnation);
    if (entry === undefined || entry.link === this.#self.id) return;
    const founders = this.#foundersOrList;
    const configured = configuredAddress(entry, { listed: this.listed, founders });
    const leftOver = isRestored && !this.isSameList(Object.keys(this.listed).sort());
    const outdated = leftOver || founders.some((each) => each.name === name && each.url === configured);
    const listed = Object.hasOwn(this.listed, name) && configured === this.listed[name];
    const past = this.#hints.get(entry.link);
    if (past?.reported === url && this.#ticks - past.sinceTick < hintTicks) return;
    const next = { configured, reported: url, url: past?.url === url ? configured : url, sinceTick: this.#ticks };
    if (url === configured) this.#hints.delete(entry.link);
    else if (!listed || outdated) this.#hints.set(entry.link, next);
    if (this.#hints.get(entry.link) !== past) this.#refresh();
  }

  /** The voters that are reached at an address that they reported, instead of the configured one. */
  movedVoters(reached: (link: NodeId) => boolean): (readonly [name: string, incarnation: string, url: string])[] {
    return (this.#book?.members ?? []).flatMap(({ name, incarnation, link, voter }) => {
      const { url = '', configured = '' } = this.#hints.get(link) ?? {};
      return voter && url !== configured && reached(link) ? [[name, incarnation, url] as const] : [];
    });
  }

  /** Called on every heartbeat. */
  tick(): void {
    this.#ticks++;
    if ([...this.#lingering.values()].some(({ untilTick }) => untilTick <= this.#ticks)) this.#refresh();
  }

  // --------------------------------------------------------------------------------------------------------- internals

  get #foundersOrList(): readonly Founder[] {
    return this.#founders ?? this.#listedLinks.map(({ name, address }) => ({ name, url: address, incarnation: '' }));
  }

  /** The members of the applied configuration, followed by the book's. */
  get #entries(): readonly BookEntry[] {
    return [...(this.#applied?.members ?? []), ...(this.#book?.members ?? [])];
  }

  #entry(name: string, incarnation: string): BookEntry | undefined {
    return this.#entries.findLast((entry) => entry.name === name && entry.incarnation === incarnation);
  }

  #refresh(): void {
    const founders = this.#foundersOrList;
    const self = this.#self;
    // A former member whose link is not its position in the list cannot use that list's links.
    const unlisted = this.#founders === undefined && founderLink(founders, self.name) !== self.id;
    const sources = { selfId: this.#memberId, selfLink: self.id, listed: this.listed, founders, sparse: this.sparse };
    const known = { ...sources, applied: this.#applied, book: this.#book };
    const wanted = unlisted ? [] : wantedLinks(known);
    const all = unlisted || !this.#linksAll ? [] : wantedLinks({ ...known, toLearners: true });
    this.#channelsOnly = all.filter(({ id, quiet }) => !quiet && wanted.every((link) => link.id !== id));
    this.#others = [...this.#withHints(wanted), ...this.#linger(wanted)];
    this.#byLink = new Map([self, ...this.#others].map((link) => [link.id, link]));
    const entries = this.#entries;
    // Before any configuration is known, the founders' ids are their positions. A restored member has any id.
    const isRestored = founders.some(({ incarnation }) => incarnation === '');
    const first = (isRestored ? [] : founders).map(({ name }, i) => ({
      id: i + 1,
      link: founderLink(founders, name)!,
    }));
    this.#linkOf = new Map((entries.length > 0 ? entries : first).map(({ id, link }) => [id, link]));
    this.onLinks();
  }

  #withHints(links: readonly Link[]): readonly Link[] {
    for (const [id, { configured }] of this.#hints)
      if (!links.some((link) => link.id === id && link.address === configured)) this.#hints.delete(id);
    return links.map((link) => ({ ...link, address: this.#hints.get(link.id)?.url ?? link.address }));
  }

  /** The links that are no longer wanted, but are kept for a while. */
  #linger(wanted: readonly Link[]): readonly Link[] {
    const untilTick = this.#ticks + lingerTicks;
    for (const link of this.#others)
      if (!this.#lingering.has(link.id)) this.#lingering.set(link.id, { link: { ...link, quiet: true }, untilTick });
    for (const [id, { link, untilTick: until }] of this.#lingering) {
      const taken = [this.#self, ...wanted, ...this.#channelsOnly].some(
        (each) => each.id === id || each.address === link.address,
      );
      if (taken || until <= this.#ticks) this.#lingering.delete(id);
    }
    return [...this.#lingering.values()].map(({ link }) => link);
  }
}
