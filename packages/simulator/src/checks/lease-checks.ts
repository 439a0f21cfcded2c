import type { SimMember } from '../sim-member.js';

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
