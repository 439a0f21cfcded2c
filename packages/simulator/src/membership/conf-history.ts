import { decodeMember, type Member } from '@coterie/peer/parts';
import type { ConfState, NodeId, RaftNode } from '@coterie/raft';

/** The voters and learners at a log index. */
export interface IndexedConf {
  readonly index: number;
  readonly conf: ConfState;
}

/** A committed configuration with its member records. */
export interface Configuration extends IndexedConf {
  readonly members: readonly Member[];
}

/** The configurations that were committed, and those that may still be. */
export class ConfHistory {
  readonly committed: Configuration[] = [];
  /** The latest record of every id that ever was a member. */
  readonly records = new Map<NodeId, Member>();
  #proposed: IndexedConf[] = [];
  #text = '';

  get latest(): Configuration | undefined {
    return this.committed.at(-1);
  }

  get members(): readonly Member[] {
    return this.latest?.members ?? [];
  }

  /** Changes in any log that are neither committed nor known to be overwritten. */
  get proposed(): readonly IndexedConf[] {
    return this.#proposed;
  }

  propose(proposal: IndexedConf): void {
    this.#proposed.push(proposal);
  }

  /** An entry was applied, so no other entry up to its index can be committed. */
  applied(index: number): void {
    if (this.#proposed.length > 0) this.#proposed = this.#proposed.filter((proposal) => proposal.index > index);
  }

  /** @returns the node's configuration if no other node has applied it before */
  observe(index: number, { cluster }: RaftNode): Configuration | undefined {
    if (index <= (this.latest?.index ?? -1) || cluster.conf.voters.length === 0) return undefined;
    const next = { index, conf: cluster.conf, members: cluster.members.map(decodeMember) };
    // A snapshot repeats the last configuration at a later index.
    const text = JSON.stringify([next.conf, next.members]);
    if (text === this.#text) return undefined;
    this.#text = text;
    this.committed.push(next);
    return next;
  }

  /** The configuration in force at `index`, and all later ones. */
  since(index: number): readonly Configuration[] {
    const at = this.committed.findLastIndex((each) => each.index <= index);
    return this.committed.slice(Math.max(0, at));
  }
}

export function votes({ voters, votersOutgoing }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id);
}
