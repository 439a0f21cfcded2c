import type { Message } from '@coterie/raft';
import type { SimMember } from '../sim-member.js';

interface NonVoter {
  readonly term: number;
  readonly sinceMs: number;
}

/** Checks that a leader is a voter, and keeps no state from an earlier term. */
export class LeaderChecks {
  readonly #heartbeatMs: number;
  readonly #report: (problem: string) => void;
  readonly #nonVoters = new WeakMap<SimMember, NonVoter>();

  constructor(heartbeatMs: number, report: (problem: string) => void) {
    this.#heartbeatMs = heartbeatMs;
    this.#report = report;
  }

  /** A transfer must end with its term (hashicorp/raft #696), or it would block proposals and transfer unasked. */
  begins(member: SimMember, term: number): void {
    const { transferee } = member.engine.replica?.node.status() ?? { transferee: 0 };
    if (transferee === 0) return;
    this.#report(`transfer: ${member.name} begins term ${term} and is still handing over to ${transferee}`);
  }

  /**
   * A leader must step down once it has applied the loss of its vote (thesis §4.2.2). Otherwise it would keep leading
   * on the others' votes, outside their failure detection, and never ask to rejoin.
   */
  send(member: SimMember, { type, term, from }: Message): void {
    const { conf } = member.engine.replica?.node.cluster ?? {};
    if (type !== 'heartbeat' || conf === undefined) return;
    if (conf.voters.includes(from) || conf.votersOutgoing.includes(from)) {
      this.#nonVoters.delete(member);
      return;
    }
    const { now } = member.process;
    const known = this.#nonVoters.get(member);
    if (known?.term !== term) this.#nonVoters.set(member, { term, sinceMs: now });
    // A heartbeat that was already queued when the change was applied may still be sent.
    else if (now - known.sinceMs > 2 * this.#heartbeatMs)
      this.#report(`removed leader: ${member.name} leads term ${term} and is no voter since ${now - known.sinceMs} ms`);
  }
}

/**
 * A lease excludes every other leader (thesis §6.4.1): once a term has a leader, no member holds a lease of an earlier
 * term, each by its own clock.
 *
 * Earlier leaders are checked on every election and whenever they act, so that an overlong lease is detected even if no
 * client happens to read under it.
 */
export class LeaseChecks {
  readonly #report: (problem: string) => void;
  /** Processes that have led: only those can hold a lease. */
  readonly #holders = new Set<SimMember>();
  #term = 0;

  constructor(report: (problem: string) => void) {
    this.#report = report;
  }

  leads(member: SimMember, term: number): void {
    this.#term = Math.max(this.#term, term);
    for (const holder of this.#holders) {
      if (holder.dead) this.#holders.delete(holder);
      else this.#check(holder);
    }
    this.#holders.add(member);
  }

  acts(member: SimMember): void {
    if (this.#holders.has(member)) this.#check(member);
  }

  #check({ name, engine }: SimMember): void {
    const node = engine.replica?.node;
    if (node === undefined || node.term >= this.#term || !node.leaseHeld) return;
    this.#report(`lease: ${name} holds one of term ${node.term}, and term ${this.#term} has a leader`);
  }
}
