import { Histogram } from '@coterie/kv';
import type { Clock, RaftEvent } from '@coterie/raft';
import { sample, type Readings } from './catalog.js';

/** Bucket bounds for latencies, in seconds. */
export const latencyBounds = [
  0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
] as const;

/** The most batches that are timed at once. Further ones are not measured. */
const timedBatchesMax = 4096;

/** A batch of log entries that waits for the disk or for a quorum. */
interface TimedBatch {
  readonly seq: number;
  readonly last: number;
  readonly startedMs: number;
}

/** Derives metrics from the events of the Raft node. It reads the clock per batch, never per write. */
export class RaftMeter {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #commitSeconds = new Histogram(latencyBounds);
  readonly #syncSeconds = new Histogram(latencyBounds);
  readonly #snapshots = { sent: 0, failed: 0, installed: 0 };
  #uncommitted: TimedBatch[] = [];
  #unsynced: TimedBatch[] = [];
  #lastSeq = -1;
  /** The newest batch that needs a sync. It may hold only a vote, which the histogram leaves out. */
  #syncSeq = -1;
  #durableSeq = -1;
  #probesWaited = 0;
  #commitIndex = 0;
  #leaderChanges = 0;
  #leaderTerm = 0;
  #elections = 0;
  #electionTerm = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  observe(event: RaftEvent): void {
    if (event.type === 'append') {
      if (event.action === 'started') this.#started(event);
      else if (this.#unsynced[0]?.seq === event.seq) this.#finish(this.#unsynced, this.#syncSeconds);
      if (event.action === 'durable') [this.#durableSeq, this.#probesWaited] = [event.seq, 0];
    } else if (event.type === 'commit') {
      this.#commitIndex = event.index;
      const waiting = this.#uncommitted;
      while (waiting.length > 0 && waiting[0]!.last <= event.index) this.#finish(waiting, this.#commitSeconds);
    } else if (event.type === 'role') this.#roleChanged(event);
    else if (event.type === 'snapshot' && event.action !== 'begun' && event.action !== 'received')
      this.#snapshots[event.action]++;
  }

  /**
   * Returns for how many whole intervals between these calls the disk has had work and finished none. Calls are counted
   * instead of time, so that a blocked event loop is not taken for a slow disk.
   *
   * @param writable false while the log is closed or the disk is full
   */
  probeDisk(writable: boolean): number {
    if (!writable) [this.#syncSeq, this.#probesWaited] = [-1, 0];
    return this.#durableSeq < this.#syncSeq ? this.#probesWaited++ : 0;
  }

  read(): Readings {
    return {
      coterie_leader_changes_total: [sample(this.#leaderChanges)],
      coterie_elections_total: [sample(this.#elections)],
      coterie_snapshots_total: Object.entries(this.#snapshots).map(([result, count]) => sample(count, { result })),
      coterie_commit_duration_seconds: [{ labels: {}, ...this.#commitSeconds.value() }],
      coterie_wal_fsync_duration_seconds: [{ labels: {}, ...this.#syncSeconds.value() }],
    };
  }

  #started({ seq, first, last, mustSync }: Extract<RaftEvent, { type: 'append' }>): void {
    // After a rebuild, a new node numbers its batches from the start. Those of the old node never finish.
    if (seq <= this.#lastSeq) {
      this.#unsynced = [];
      this.#uncommitted = [];
      this.#commitIndex = 0;
      this.#syncSeq = this.#durableSeq = -1;
    }
    this.#lastSeq = seq;
    if (mustSync) this.#syncSeq = seq;
    if (last === 0) return;
    const batch = { seq, last, startedMs: this.#clock.now() };
    if (mustSync && this.#unsynced.length < timedBatchesMax) this.#unsynced.push(batch);
    // A new leader may overwrite entries, which are then never committed.
    while ((this.#uncommitted.at(-1)?.last ?? 0) >= first) this.#uncommitted.pop();
    if (last > this.#commitIndex && this.#uncommitted.length < timedBatchesMax) this.#uncommitted.push(batch);
  }

  #finish(waiting: TimedBatch[], histogram: Histogram): void {
    histogram.record((this.#clock.now() - waiting.shift()!.startedMs) / 1000);
  }

  #roleChanged({ role, term, leader }: Extract<RaftEvent, { type: 'role' }>): void {
    if (leader !== 0 && term !== this.#leaderTerm) {
      this.#leaderTerm = term;
      this.#leaderChanges++;
    }
    // A single voter wins without being reported as a candidate.
    if ((role === 'candidate' || role === 'leader') && term !== this.#electionTerm) {
      this.#electionTerm = term;
      this.#elections++;
    }
  }
}
