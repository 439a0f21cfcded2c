// On an empty disk, a peer whose options list only itself cannot tell a restart from its first start, and bootstraps a
// second cluster. Waiting for a call would not help, because the other members may be down. So such a peer gives no
// second member a vote. If its cluster has grown anyway, the second cluster stops when the first one calls.
import { CoterieError } from '@coterie/errors';
import { isRestoredUid } from '@coterie/session';
import type { ControlMessageOf } from '../network/control-message.js';
import type { Destination } from '../network/member-transport.js';
import type { MemberContext } from './member-context.js';
import { isSameUrl } from './member-url.js';

/** The refusal of a second voter. @param url the address of that member */
export function needsJoin(founder: string, url: string): string {
  return (
    `the options of '${founder}' list no other member, so it would bootstrap a second cluster if it lost its disk. ` +
    `Restart '${founder}' with its data and cluster.join, which lists the new voters, such as ${url}`
  );
}

/** The dependencies of a {@link SecondClusterCheck}. */
export interface SecondClusterHost extends Pick<MemberContext, 'identity' | 'directory' | 'status' | 'diverged'> {
  /** Sends a request to each address. The answers arrive through {@link SecondClusterCheck.onAnswer}. */
  probe(targets: readonly Destination[]): void;
}

/**
 * Stops a member that has bootstrapped alone, and is still the only voter, if a working cluster has a member with its
 * name at its address. A call does not show whether the caller has a leader, so the caller is asked. Without a leader,
 * it may be a leftover of a cluster that the operator has given up.
 */
export class SecondClusterCheck {
  readonly #host: SecondClusterHost;
  /** The uid of the last cluster that looked for its member here. */
  #callerUid: number | undefined;

  constructor(host: SecondClusterHost) {
    this.#host = host;
  }

  /** Handles a request from a caller that has authenticated as a member. */
  onCall({ state, uid, name, incarnation, url, book }: ControlMessageOf<'who'>): void {
    const { identity, directory } = this.#host;
    if (state !== 'member' || uid === identity.uid || book === undefined || !this.#isSoleFounder) return;
    const isExpectedHere = book.members.some((each) => this.#isPredecessor(each) && isSameUrl(each.url, directory.url));
    if (!isExpectedHere) return;
    this.#callerUid = uid;
    const recorded = book.members.find((each) => each.incarnation === incarnation)?.url;
    const addresses = [...new Set([url, recorded])].filter((address) => address !== undefined);
    this.#host.probe(addresses.map((address) => ({ name, address })));
  }

  /** @returns whether the peer was stopped */
  onAnswer({ uid, name, url, leader, members = [] }: ControlMessageOf<'iam'>): boolean {
    const own = this.#host.identity.name;
    if (uid === undefined || uid !== this.#callerUid || !this.#isSoleFounder) return false;
    // A leader with this name is the former process at this address, whose end the sender has yet to notice.
    if (leader === undefined || leader === own || !members.some((each) => this.#isPredecessor(each))) return false;
    const message =
      `'${own}' has bootstrapped a second cluster: '${name}' belongs to a running cluster that has a member '${own}' ` +
      `at this address. Writes that this peer has accepted are not in that cluster. To rejoin it, move this peer's ` +
      `data directory aside, if it has one, and start it with cluster.join: ['${url}']. To keep this peer's cluster ` +
      `instead, stop the other one, or remove '${own}' from it`;
    this.#host.diverged(new CoterieError('ERR_DATA_DIR_MISMATCH', { message }));
    return true;
  }

  /** A restored or recovered member replaces its former cluster on purpose. */
  get #isSoleFounder(): boolean {
    const { founders = [], incarnation, uid } = this.#host.identity;
    if (founders.length !== 1 || founders[0]!.incarnation !== incarnation || isRestoredUid(uid!)) return false;
    const { id, conf } = this.#host.status();
    return [...conf.voters, ...conf.votersOutgoing].every((voter) => voter === id);
  }

  /** A member that was only announced has no incarnation. */
  #isPredecessor({ name, incarnation }: { readonly name: string; readonly incarnation: string }): boolean {
    const { identity } = this.#host;
    return name === identity.name && incarnation !== '' && incarnation !== identity.incarnation;
  }
}
