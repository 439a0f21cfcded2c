import type { NodeId } from '@coterie/raft';
import type { SimMember } from '../sim-member.js';
import type { SimWorld } from '../sim-world.js';

/** A point in a leader's term. Its heartbeats stop while it is paused, but its clock may keep running. */
interface Moment {
  readonly heartbeats: number;
  readonly ms: number;
}

interface Leadership {
  readonly term: number;
  readonly begun: Moment;
  readonly responses: Map<NodeId, Moment>;
}

/** When each leader last received a response from each member, as seen on the network. */
export class LeaderContacts {
  readonly #heartbeatMs: number;
  readonly #heartbeats = new WeakMap<SimMember, number>();
  readonly #leaderships = new WeakMap<SimMember, Leadership>();

  constructor(world: SimWorld) {
    this.#heartbeatMs = world.parameters.options.heartbeatMs;
    world.events.on('raft', (member, event) => {
      if (event.type === 'role' && event.role === 'leader') this.#lead(member, event.term);
    });
    world.events.on('message', (member, { type, term, from }) => {
      if (type !== 'appendResponse' && type !== 'heartbeatResponse') return;
      const leadership = this.#leaderships.get(member);
      if (leadership?.term === term) leadership.responses.set(from, this.#now(member));
    });
  }

  /** Whether the member responded within `ms` of the time in which the leader was not paused. */
  respondedWithin(leader: SimMember, id: NodeId, ms: number): boolean {
    const last = this.#leaderships.get(leader)?.responses.get(id);
    return last !== undefined && (this.#now(leader).heartbeats - last.heartbeats) * this.#heartbeatMs <= ms;
  }

  /** How long the leader has waited for a response from the member, by its own clock. */
  silentMs(leader: SimMember, id: NodeId): number {
    const leadership = this.#leaderships.get(leader);
    return leader.process.now - (leadership?.responses.get(id)?.ms ?? leadership?.begun.ms ?? -Infinity);
  }

  #lead(member: SimMember, term: number): void {
    if (!this.#heartbeats.has(member)) {
      this.#heartbeats.set(member, 0);
      const beat = (): void => void this.#heartbeats.set(member, this.#now(member).heartbeats + 1);
      member.process.clock.setInterval(beat, this.#heartbeatMs);
    }
    this.#leaderships.set(member, { term, begun: this.#now(member), responses: new Map() });
  }

  #now(member: SimMember): Moment {
    return { heartbeats: this.#heartbeats.get(member) ?? 0, ms: member.process.now };
  }
}
