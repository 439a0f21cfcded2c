import type { CallControl } from '@coterie/kv';
import { encodeExpireLeases, type LeaseHandle, replicatedLimits } from '@coterie/kv/commands';
import type { SubmitResult } from '@coterie/raft';
import type { Proposer } from '@coterie/session';
import type { MvccStateMachine } from '../machine.js';

const { expiriesPerEntry: leasesPerCommand, leaseDeletesPerEntry } = replicatedLimits;

/** How long a start waits for one slice, before it leaves the rest to the periodic check. */
const sliceTimeoutMs = 30_000;

/** What expiry reads and proposes through. */
export interface ExpiryHost {
  readonly machine: Pick<MvccStateMachine, 'takeDueLeases'> & Partial<Pick<MvccStateMachine, 'time'>>;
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
    const due = this.#host.machine.takeDueLeases(logTimeMs, leaseDeletesPerEntry);
    if (due.length === 0) return;
    if (this.#host.submit(commandsOf(due)).ok && due.length > leasesPerCommand) void this.#continue();
  }

  /**
   * Ends every lease that is overdue, before a store or a leader serves its first call. No TTL begins meanwhile, so the
   * number of leases bounds the rounds.
   *
   * It gives up if it cannot write: a store on a full disk must still open. Never rejects.
   */
  async catchUp(isDiskFull: () => boolean): Promise<void> {
    const host = this.#host;
    const isOverdue = (ms: number | undefined): boolean => ms !== undefined && host.machine.time!.hasOverdue(ms);
    this.#waiting = true;
    try {
      // A round checks its own start. With a key due every millisecond, a later time would always find another one.
      for (let roundMs = host.logTimeMs(); isOverdue(roundMs) && !isDiskFull();) {
        roundMs = host.logTimeMs();
        if (roundMs !== undefined) host.submit(expiryCommands(host.machine, roundMs));
        await this.#barrier({ timeoutMs: sliceTimeoutMs });
      }
    } catch {
      // The store has failed, or its disk does not respond. Calls report that.
    } finally {
      this.#waiting = false;
    }
  }

  /** A write that changes nothing, and is applied after the slice. */
  #barrier(control: CallControl = {}): Promise<unknown> {
    return this.#host.proposer.write({ kind: 'renewLeases', leases: [] }, control);
  }

  async #continue(): Promise<void> {
    this.#waiting = true;
    try {
      await this.#barrier();
      this.#waiting = false;
      const logTimeMs = this.#host.logTimeMs();
      if (logTimeMs !== undefined) this.propose(logTimeMs);
    } catch {
      // The store is closing, overloaded or without a quorum. The periodic check tries again.
      this.#waiting = false;
    }
  }
}

/** The commands of one entry that ends the next slice of expired leases. */
export function expiryCommands(machine: ExpiryHost['machine'], logTimeMs: number): Uint8Array[] {
  return commandsOf(machine.takeDueLeases(logTimeMs, leaseDeletesPerEntry));
}

function commandsOf(due: readonly LeaseHandle[]): Uint8Array[] {
  const commands: Uint8Array[] = [];
  for (let at = 0; at < due.length; at += leasesPerCommand) {
    commands.push(encodeExpireLeases(due.slice(at, at + leasesPerCommand)));
  }
  return commands;
}
