import type { KnownMember, MemberReport } from '@coterie/session';

/** The most advertised addresses that a client remembers: twice the largest cluster. */
export const advertisedMax = 128;

/**
 * The addresses at which a client looks for members: those it was given, and those that the members advertise.
 *
 * A given address is never forgotten, because it may be a load balancer or a DNS name. Advertised addresses may be
 * unreachable from the client's network, so they count only once the client has reached a member at one.
 */
export class AddressBook {
  readonly #given: readonly string[];
  readonly #mayFollow: (url: string) => boolean;
  /** By URL, the least recently reported first. */
  readonly #advertised = new Map<string, KnownMember>();
  /** Where each member last answered, by name. */
  readonly #answeredAt = new Map<string, string>();
  /** Given addresses whose member has left the cluster. */
  readonly #retired = new Set<string>();
  #members: readonly KnownMember[] = [];
  #inMemory = false;
  #leader: string | undefined;
  /** Whether a member has answered at its advertised address. */
  #direct = false;

  /** @param mayFollow whether an advertised address is safe to dial */
  constructor(given: readonly string[], mayFollow: (url: string) => boolean = () => true) {
    this.#given = given;
    this.#mayFollow = mayFollow;
  }

  get all(): readonly string[] {
    return [...new Set([...this.#given, ...this.#advertised.keys()])];
  }

  /** The addresses at which a member is expected to answer this client. */
  get expected(): readonly string[] {
    const urls = (this.#direct ? this.all : this.#given).filter((url) => !this.#retired.has(url));
    return urls.length > 0 ? urls : this.#given;
  }

  /** The voters' names. */
  get voters(): readonly string[] {
    return this.#members.filter(({ voter }) => voter).map(({ name }) => name);
  }

  /** Whether all of {@link voters} keep their data in memory. */
  get inMemory(): boolean {
    return this.#inMemory;
  }

  /**
   * The addresses in the order of dialling, in two groups: those that are likely to work, and all others.
   *
   * @param start in [0, 1): where each group starts, so that clients spread over the members
   */
  groups(start: number): { readonly preferred: readonly string[]; readonly others: readonly string[] } {
    const rotated = (urls: readonly string[]): readonly string[] => {
      const from = Math.floor(start * urls.length);
      return [...urls.slice(from), ...urls.slice(0, from)];
    };
    const advertised = (voters: boolean): readonly string[] =>
      rotated([...this.#advertised.values()].filter(({ voter }) => voter === voters).map(({ url }) => url));
    const leader = [this.addressOf(this.#leader) ?? []].flat();
    const preferred = new Set([
      ...leader.filter((url) => this.#direct || this.#given.includes(url)),
      ...rotated(this.#given.filter((url) => !this.#retired.has(url))),
    ]);
    const others = new Set([...leader, ...advertised(true), ...advertised(false), ...this.#retired]);
    return { preferred: [...preferred], others: [...others].filter((url) => !preferred.has(url)) };
  }

  addressOf(member: string | undefined): string | undefined {
    if (member === undefined) return undefined;
    const url = this.#members.find(({ name }) => name === member)?.url;
    return this.#answeredAt.get(member) ?? (url !== undefined && this.#advertised.has(url) ? url : undefined);
  }

  /** Whether the address may lead to several members: it was given, and no member advertises it. */
  mayBalance(url: string): boolean {
    return !this.#advertised.has(url) && !this.#retired.has(url);
  }

  /** Whether the address was given, or was advertised for a member of this name. */
  vouchesFor(url: string, member: string): boolean {
    return this.#given.includes(url) || this.#advertised.get(url)?.name === member;
  }

  answered(url: string, member: string): void {
    this.#answeredAt.set(member, url);
    if (this.#answeredAt.size > advertisedMax) this.#answeredAt.delete(this.#answeredAt.keys().next().value!);
  }

  /**
   * Records a member's view of the cluster. Only the leader's report removes addresses, because a follower may lag.
   *
   * @param via the address at which that member answered
   */
  learn({ name, leader, members, history }: MemberReport, via: string): void {
    this.#leader = leader;
    if (members.length === 0) return;
    for (const before of this.#members) {
      const moved = members.find((member) => member.name === before.name)?.url !== before.url;
      if (moved && before.name !== name) this.#answeredAt.delete(before.name);
    }
    this.#members = members;
    this.#inMemory = history?.inMemory === true;
    this.#direct ||= members.some((member) => member.name === name && member.url === via);
    for (const member of members.filter(({ url }) => this.#given.includes(url) || this.#mayFollow(url))) {
      this.#advertised.delete(member.url);
      this.#advertised.set(member.url, member);
      this.#retired.delete(member.url);
    }
    const current = new Set(members.map(({ url }) => url));
    for (const url of this.#advertised.keys()) {
      if (this.#advertised.size <= advertisedMax && (leader !== name || current.has(url))) continue;
      this.#advertised.delete(url);
      if (this.#given.includes(url) && url !== via) this.#retired.add(url);
    }
  }

  /** Forgets the members of a cluster that was replaced. */
  reset(): void {
    for (const each of [this.#advertised, this.#answeredAt, this.#retired]) each.clear();
    this.#members = [];
    this.#leader = undefined;
  }
}
