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
