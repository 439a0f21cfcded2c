import { invariant } from '@coterie/errors';
import type { CallControl, Consistency } from '@coterie/kv';
import type { Clock, ReadPolicy, ReadWaiter } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import { decodeMember } from '../network/member-record.js';
import type { Replica } from '../replica/replica.js';
import { ConditionPoller, type Condition } from './condition-poller.js';

/** The consistency that a read requires. `any` is for reports about the member itself, and needs no other member. */
export interface Freshness {
  readonly consistency: Consistency | 'any';
  readonly minRevision?: number;
  /** Whether the call waits for the served feature level. Default: if it needs a leader. */
  readonly needsLevel?: boolean;
}

export function needsLevel({ consistency, needsLevel: given }: Freshness): boolean {
  return given ?? (consistency === 'linearizable' || consistency === 'lease');
}

type Lifecycle = Pick<PeerLifecycle, 'stage' | 'shownRevision' | 'status'>;

/** A class, so that V8 does not pretenure it after a burst of reads. See `Waiting` in `Deadlines`. */
class Waiter implements ReadWaiter {
  cancelled = false;

  constructor(readonly settle: ReadWaiter['settle']) {}
}

/** Delays a read until the replica meets the requested consistency. */
export class ReadGate {
  readonly #lifecycle: Lifecycle;
  readonly #deadlines: Deadlines;
  readonly #clock: Clock;
  readonly #requestTimeoutMs: number;
  readonly #joined = new WeakSet<Replica>();
  readonly #pollers = new WeakMap<Replica, ConditionPoller>();
  #leaderDueMs = -Infinity;

  constructor(lifecycle: Lifecycle, deadlines: Deadlines, clock: Clock, requestTimeoutMs: number) {
    this.#lifecycle = lifecycle;
    this.#deadlines = deadlines;
    this.#clock = clock;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /** Lets serializable reads wait up to this long for a leader that settles the writes at the end of the log. */
  expectLeaderWithin(ms: number): void {
    this.#leaderDueMs = this.#clock.now() + ms;
  }

  /**
   * The first step of a read. {@link reach} is the second.
   *
   * @returns a promise if the read has to wait. It rejects with ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED or ERR_OVERLOADED
   */
  pass(what: string, replica: Replica, { consistency }: Freshness, control: CallControl): Promise<void> | undefined {
    if (consistency === 'any')
      return this.#until(what, replica, control, { key: 'replayed', holds: () => hasReplayed(replica) });
    if (consistency === 'serializable') return this.isOpen(replica) ? undefined : this.#open(what, replica, control);
    // Without a valid leader lease, a lease read falls back to a read index.
    return this.confirm(what, replica, control, consistency === 'lease' ? 'lease' : 'index');
  }

  /** @returns a promise if the replica has not applied the revision that the read must see */
  reach({ machine }: Replica, wanted: Freshness, control: CallControl): Promise<unknown> | undefined {
    const minRevision = Math.max(wanted.minRevision ?? 0, this.#lifecycle.shownRevision);
    if (wanted.consistency === 'any' || machine.revision >= minRevision) return undefined;
    const timeoutMs = control.timeoutMs ?? this.#requestTimeoutMs;
    return machine.waitForRevision(minRevision, { ...control, timeoutMs });
  }

  async #open(what: string, replica: Replica, control: CallControl): Promise<void> {
    await this.#awaitRestartBarrier(what, replica, control);
    await this.#until(what, replica, control, { key: 'joined', holds: () => this.hasJoined(replica) });
    invariant(hasReplayed(replica), 'a read sees all that the log stores as committed');
  }

  /** Whether a serializable read would pass at once. */
  isOpen(replica: Replica): boolean {
    const current = replica.machine.revision >= this.#lifecycle.shownRevision;
    return current && this.hasJoined(replica) && this.#isPastBarrier(replica, this.#leaderDueMs);
  }

  /**
   * Whether the replica has applied its own admission. Before that, its store is empty or partly copied, and is older
   * than the cluster was when this member first opened.
   */
  hasJoined(replica: Replica): boolean {
    if (this.#joined.has(replica)) return true;
    const { founders = [], incarnation, memberId } = replica.identity;
    const record = replica.node.cluster.members.find(({ id }) => id === memberId);
    const known = record === undefined ? founders : [...founders, decodeMember(record)];
    if (!known.some((member) => member.incarnation === incarnation)) return false;
    this.#joined.add(replica);
    return true;
  }

  /** Spends at most half of the call's timeout on waiting for a leader, so that the read succeeds without one. */
  #awaitRestartBarrier(what: string, replica: Replica, control: CallControl): Promise<void> {
    const timeoutMs = (control.timeoutMs ?? this.#requestTimeoutMs) || Infinity;
    const leaderDueMs = Math.min(this.#leaderDueMs, this.#clock.now() + timeoutMs / 2);
    const holds = (): boolean => this.#isPastBarrier(replica, leaderDueMs);
    return this.#until(what, replica, control, { key: `barrier ${leaderDueMs}`, holds });
  }

  /** If no leader comes in time, the entries that are known to be committed are the best state that there is. */
  #isPastBarrier({ before, machine, node }: Replica, leaderDueMs: number): boolean {
    if (before.isPassedBy(machine.applied())) return true;
    return this.#clock.now() >= leaderDueMs && !node.isLeader && node.appliedIndex >= node.commitIndex;
  }

  /** @throws the stage's refusal, because the replica then makes no more progress */
  async #until(what: string, replica: Replica, control: CallControl, condition: Condition): Promise<void> {
    if (condition.holds()) return;
    const poller = this.#pollers.get(replica) ?? new ConditionPoller(this.#lifecycle, this.#clock);
    this.#pollers.set(replica, poller);
    await this.#deadlines.run<undefined>(what, control, this.#requestTimeoutMs, (resolve, reject) =>
      poller.add(condition, { resolve, reject }),
    );
  }

  /** Gets a read index from the leader, and waits until the local replica has applied it. */
  confirm(what: string, replica: Replica, control: CallControl, policy: ReadPolicy = 'index'): Promise<undefined> {
    return this.#deadlines.run<undefined>(what, control, this.#requestTimeoutMs, (resolve, reject) => {
      const waiter = new Waiter((error) => {
        if (error === undefined) resolve(undefined);
        // The reason why the peer stopped is more useful than the read's own error.
        else reject(this.#lifecycle.stage.refusal ?? error);
      });
      replica.node.read(waiter, policy);
      return () => (waiter.cancelled = true);
    });
  }
}

function hasReplayed({ before, machine }: Replica): boolean {
  return machine.applied().index >= before.committed;
}
