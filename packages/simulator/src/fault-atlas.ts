import type { ConfState, CoreStatus, NodeId } from '@coterie/raft';
import type { SimMember } from './sim-member.js';

/** The part of the world that the atlas reads. */
export interface AtlasWorld {
  readonly alive: readonly SimMember[];
  readonly names: readonly string[];
}

/**
 * Decides which disks may be damaged or lost while the cluster must still recover.
 *
 * A member with a damaged disk must stop and never vote again under its id, so for Raft it has failed permanently. As
 * long as a majority of every active configuration is undamaged, every committed entry is on a disk of that majority,
 * and a leader that has it can be elected (Raft §5.4.1: a candidate needs the votes of the whole undamaged majority, or
 * of a part of it that holds every committed entry). Members that only crash come back and do not count.
 *
 * Damage is recorded by member id. A new disk under a new id is a new voter, and the old one's failure ends when its id
 * leaves the configuration.
 */
export class FaultAtlas {
  readonly #world: AtlasWorld;
  readonly #lost = new Set<NodeId>();

  constructor(world: AtlasWorld) {
    this.#world = world;
  }

  /**
   * Whether this member's disk may be damaged or lost now.
   *
   * Not while a member is down, or the members disagree on term, leader, configuration or log. A membership change that
   * depends on this disk may then be in progress.
   */
  mayLose(member: SimMember): boolean {
    const own = member.engine.replica?.node.status();
    if (own === undefined || member.dead || this.#lost.has(own.id)) return false;
    const { alive, names } = this.#world;
    if (alive.length < names.length || own.leader === 0 || own.conf.votersOutgoing.length > 0) return false;
    const seen = alive.flatMap(({ engine }) => engine.replica?.node.status() ?? []);
    if (seen.some((status) => !agree(own, status))) return false;
    const { conf } = own;
    const running = new Set(seen.map(({ id }) => id));
    if (!isMajority(conf.voters, (id) => running.has(id))) return false;
    // Assume the worst case, in which only the damaged learners are promoted.
    const damaged = (id: NodeId): boolean => id === own.id || this.#lost.has(id);
    return isMajority([...conf.voters, ...conf.learners.filter(damaged)], (id) => !damaged(id));
  }

  /** Whether no member of a configuration is damaged. Only then may one be removed. */
  isUndamaged({ voters, votersOutgoing, learners }: ConfState): boolean {
    return [...voters, ...votersOutgoing, ...learners].every((id) => !this.#lost.has(id));
  }

  /** Records that this member's disk is, or is about to be, damaged or lost. @returns its id, for {@link spare} */
  lose(member: SimMember): NodeId | undefined {
    const id = member.engine.replica?.node.status().id;
    if (id !== undefined) this.#lost.add(id);
    return id;
  }

  /** Takes back {@link lose}, because the damage did not happen or was repaired. */
  spare(id: NodeId | undefined): void {
    if (id !== undefined) this.#lost.delete(id);
  }
}

function agree(a: CoreStatus, b: CoreStatus): boolean {
  const same = a.term === b.term && a.leader === b.leader && a.applied === b.applied;
  return same && b.applied === b.lastIndex && b.conf.votersOutgoing.length === 0 && sameMembers(a.conf, b.conf);
}

function sameMembers(a: ConfState, b: ConfState): boolean {
  return a.voters.join() === b.voters.join() && a.learners.join() === b.learners.join();
}

function isMajority(voters: readonly NodeId[], counts: (id: NodeId) => boolean): boolean {
  return voters.filter(counts).length * 2 > voters.length;
}
