import { encodeExpireLeases, featureLevels, type LeaseHandle, replicatedLimits } from '@coterie/kv/commands';
import type { SubmitResult } from '@coterie/raft';
import type { Proposer } from '@coterie/session';
import type { MvccStateMachine } from '../machine.js';

const { expiriesPerEntry: leasesPerCommand, leaseDeletesPerEntry } = replicatedLimits;

/** What expiry reads and proposes through. */
export interface ExpiryHost {
  readonly machine: Pick<MvccStateMachine, 'takeDueLeases'> & Partial<Pick<MvccStateMachine, 'featureLevel'>>;
  readonly proposer: Pick<Proposer, 'write'>;
  /** The timestamp of the next entry, or undefined if this process is not the leader. */
  logTimeMs(): number | undefined;
  submit(commands: readonly Uint8Array[]): SubmitResult;
}

/**
 * Proposes the ends of expired leases, one slice at a time. With a backlog, the next slice follows as soon as the last
 * one is applied. Expiry then runs at the speed of the cluster, and other writes wait for one slice at most.
 */
export class LeaseExpiry {
  readonly #host: ExpiryHost;
  #waiting = false;

  constructor(host: ExpiryHost) {
    this.#host = host;
  }

  /** @param logTimeMs the timestamp of the leader's next entry */
  propose(logTimeMs: number): void {
    if (this.#waiting) return;
    const { machine } = this.#host;
    const large = (machine.featureLevel ?? 0) >= featureLevels.expiry;
    const due = machine.takeDueLeases(logTimeMs, large ? leaseDeletesPerEntry : leasesPerCommand);
    if (due.length === 0) return;
    if (this.#host.submit(commandsOf(due)).ok && due.length > leasesPerCommand) void this.#continue();
  }

  async #continue(): Promise<void> {
    this.#waiting = true;
    try {
      // A barrier: this write changes nothing, and is applied after the slice.
      await this.#host.proposer.write({ kind: 'renewLeases', leases: [] }, {});
      this.#waiting = false;
      const logTimeMs = this.#host.logTimeMs();
      if (logTimeMs !== undefined) this.propose(logTimeMs);
    } catch {
      // The store is closing, overloaded or without a quorum. The periodic check tries again.
      this.#waiting = false;
    }
  }
}

function commandsOf(due: readonly LeaseHandle[]): Uint8Array[] {
  const commands: Uint8Array[] = [];
  for (let at = 0; at < due.length; at += leasesPerCommand) {
    commands.push(encodeExpireLeases(due.slice(at, at + leasesPerCommand)));
  }
  return commands;
}
