import { encodeEndSession } from '@coterie/kv/commands';
import type { CallControl, Logger } from '@coterie/kv';
import type { MemorySizes } from '@coterie/store';
import type { MvccStateMachine } from '../machine.js';
import { CheckpointRetry } from './checkpoint-retry.js';
import { LeaseExpiry, type ExpiryHost } from './lease-expiry.js';
import { MemoryWarning } from './memory-warning.js';
import { compactionDue, type History, type HistoryLimits } from './auto-compaction.js';

/** How often sessions and history are checked. */
const performMs = 1_000;
/** How often expired leases are checked, which bounds how late their end is proposed. */
const expiryMs = 50;

/** The members of the state machine that maintenance uses. */
type Used = 'takeDueLeases' | 'expiredSessions' | 'quotaCounts' | 'historyFrom' | 'noSpace' | 'retryCheckpoint';

/** What maintenance reads and proposes through: a cluster member or a single-process store. */
export interface MaintenanceHost extends ExpiryHost {
  readonly machine: Pick<MvccStateMachine, Used> &
    Partial<Pick<MvccStateMachine, 'look' | 'counts' | 'time'>> &
    History;
  /** Called several times a second on a follower, to keep up with the leader's log time. */
  follow?(): void;
  /** Called several times a second to save log time, so that it survives a killed process. */
  noteTime?(): void;
  /** Throws if the data directory is gone. Even without writes, LevelDB would compact into one that replaced it. */
  checkInPlace?(): void;
}

/**
 * The leader's periodic tasks: expiring sessions and leases, counting the usage of new quotas, and compacting history.
 * They are only proposals. Apply decides from the replicated state.
 */
export class Maintenance {
  readonly #host: MaintenanceHost;
  readonly #history: HistoryLimits;
  readonly #logger: Logger;
  readonly #checkpointRetry: CheckpointRetry;
  readonly #expiry: LeaseExpiry;
  readonly #memoryWarning: MemoryWarning | undefined;
  #counting = false;
  #raising = false;
  /** The tasks that the owner must run, and their intervals. */
  readonly duties: readonly { readonly everyMs: number; readonly run: () => void }[] = [
    { everyMs: performMs, run: () => this.perform() },
    { everyMs: expiryMs, run: () => this.endLeases() },
  ];

  constructor(host: MaintenanceHost, history: HistoryLimits, logger: Logger, memory?: MemorySizes) {
    this.#host = host;
    this.#history = history;
    this.#checkpointRetry = new CheckpointRetry(host.machine, logger);
    this.#expiry = new LeaseExpiry(host);
    this.#memoryWarning = memory && new MemoryWarning(memory, logger);
    this.#logger = logger;
  }

  /** Proposes one batch of expired leases. A mass expiry is spread over several entries. */
  endLeases(): void {
    this.#host.noteTime?.();
    const logTimeMs = this.#host.logTimeMs();
    if (logTimeMs === undefined) {
      this.#host.follow?.();
      return;
    }
    this.#expiry.propose(logTimeMs);
  }

  /** @see LeaseExpiry.catchUp */
  endOverdueLeases(isDiskFull: () => boolean): Promise<void> {
    return this.#expiry.catchUp(isDiskFull);
  }

  /** Runs the tasks of each second. Only the leader proposes anything. */
  perform(): void {
    const { machine, proposer } = this.#host;
    this.#host.checkInPlace?.();
    machine.look?.();
    this.#checkpointRetry.tick();
    this.#memoryWarning?.check(machine.counts?.ttlKeyBytes);
    const logTimeMs = this.#host.logTimeMs();
    if (logTimeMs === undefined) return;
    const expired = machine.expiredSessions(logTimeMs);
    if (expired.length > 0) this.#host.submit(expired.map((session) => encodeEndSession(session)));
    void this.#count();
    const must = machine.historyFrom(this.#history.bytes);
    const compactTo = compactionDue(this.#history, machine, logTimeMs, must);
    if (compactTo === undefined) return;
    // A caller may have compacted further meanwhile. The next run sees that.
    proposer.write({ kind: 'compact', revision: compactTo }, {}).catch((error: unknown) => {
      this.#logger.debug({ error: String(error) }, 'automatic compaction');
    });
  }

  /** Proposes a level for a cluster of these members. Apply checks that no other member has joined. */
  raiseLevel(level: number, members: readonly number[], control: CallControl = {}): void {
    if (this.#raising) return;
    this.#raising = true;
    this.#host.proposer
      .write({ kind: 'raiseLevel', level, members }, control)
      .catch((error: unknown) => this.#logger.debug({ error: String(error) }, 'raising the feature level'))
      .finally(() => {
        this.#raising = false;
      });
  }

  /** Proposes count steps one by one, until all quotas are counted or leadership is lost. */
  async #count(): Promise<void> {
    if (this.#counting) return;
    this.#counting = true;
    const { machine, proposer } = this.#host;
    try {
      for (let due = machine.quotaCounts(); due.length > 0; due = machine.quotaCounts()) {
        if (this.#host.logTimeMs() === undefined) return;
        await proposer.write(due[0]!, {});
      }
    } catch (error) {
      this.#logger.debug({ error: String(error) }, 'counting for a quota');
    } finally {
      this.#counting = false;
    }
  }
}
