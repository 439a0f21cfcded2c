import type { MemberRecord, NodeId, TransportPeer } from '@coterie/raft';
import type { Founder } from '../data-dir/identity.js';
import { decodeMember, type Member } from './member-record.js';

/**
 * The address book: combines `cluster.peers` with the replicated member records.
 *
 * A transport addresses links. There is one per listed name, numbered in sorted order, so all peers agree on them
 * before any has a member id. Raft addresses members, whose ids are never reused. A member uses the link of its name. A
 * wiped peer thus keeps its link under a new id, and messages for the old id are dropped.
 */
export class LinkDirectory {
  readonly links: readonly TransportPeer[];
  readonly self: TransportPeer;
  readonly #byName: ReadonlyMap<string, TransportPeer>;
  readonly #byLink: ReadonlyMap<NodeId, TransportPeer>;
  #names = new Map<NodeId, string>();
  #members: readonly Member[] = [];
  /** Senders that are in no applied configuration yet. A new member needs them to answer the leader. */
  readonly #heard = new Map<NodeId, string>();

  constructor(name: string, peers: Readonly<Record<string, string>>) {
    const names = Object.keys(peers).sort();
    this.links = names.map((each, i) => ({ id: i + 1, name: each, address: peers[each]! }));
    this.#byName = new Map(this.links.map((link) => [link.name, link]));
    this.#byLink = new Map(this.links.map((link) => [link.id, link]));
    this.self = this.#byName.get(name)!;
  }

  get others(): readonly TransportPeer[] {
    return this.links.filter((link) => link !== this.self);
  }

  get names(): readonly string[] {
    return this.links.map((link) => link.name);
  }

  linkNamed(name: string): TransportPeer | undefined {
    return this.#byName.get(name);
  }

  nameOfLink(link: NodeId): string | undefined {
    return this.#byLink.get(link)?.name;
  }

  /** Whether another peer was given the same list. */
  isSameList(names: readonly string[]): boolean {
    return names.length === this.links.length && this.links.every(({ name }, i) => names[i] === name);
  }

  /** The members of the applied configuration. Empty until one is applied. */
  get members(): readonly Member[] {
    return this.#members;
  }

  /** Registers the founders before a configuration is applied. Their ids are their positions in the list. */
  begin(founders: readonly Founder[]): void {
    this.#know(founders.map(({ name }, i) => [i + 1, name]));
  }

  /** A configuration was applied. @throws CoterieError ERR_CORRUPT */
  apply(records: readonly MemberRecord[]): void {
    this.#members = records.map(decodeMember);
    this.#know(this.#members.map(({ id, name }) => [id, name]));
  }

  #know(names: readonly (readonly [NodeId, string])[]): void {
    this.#names = new Map(names);
    this.#heard.clear();
  }

  nameOfMember(id: NodeId): string | undefined {
    return this.#names.get(id) ?? this.#heard.get(id);
  }

  linkOfMember(id: NodeId): NodeId | undefined {
    const name = this.nameOfMember(id);
    return name === undefined ? undefined : this.#byName.get(name)?.id;
  }

  memberOfName(name: string): NodeId | undefined {
    let newest: NodeId | undefined;
    for (const [id, each] of this.#names) if (each === name && (newest === undefined || id > newest)) newest = id;
    return newest;
  }

  /** The member that used this name's link before any configuration listed it. */
  heardFrom(name: string): NodeId | undefined {
    for (const [id, each] of this.#heard) if (each === name) return id;
    return undefined;
  }

  /** Whether a message from `member` may arrive over this link. An unknown member is bound to the link. */
  admits(link: NodeId, member: NodeId): boolean {
    const name = this.nameOfLink(link);
    if (name === undefined) return false;
    const known = this.nameOfMember(member);
    if (known !== undefined) return known === name;
    // A peer with a configuration knows its members. One without hears only from the few that fill its log.
    if (this.#heard.size >= 64) return false;
    this.#heard.set(member, name);
    return true;
  }
}
