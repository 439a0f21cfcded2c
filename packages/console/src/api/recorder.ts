import type { HistogramValue } from '@coterie/kv';
import type { Peer, PeerMetrics } from '@coterie/peer';
import type { GatewayEngine, RosterMember } from '@coterie/peer/gateway';
import { clearInterval, monotonicNow, setInterval, wallNow } from '@coterie/system';
import { limits } from '../limits.js';
import type { Cluster, LeaderChange, Sample } from '../protocol.js';

/** The time between samples while no page is open, and the least time while one is. */
const idleSampleMs = 5_000;
const sampleMs = 1_000;
/** The least time between two polls of the members. */
const pollMs = 2_000;

interface Reading {
  readonly atMs: number;
  readonly revision: number;
  readonly reads: number;
  readonly commits: HistogramValue | undefined;
}

/** Records leader changes and metrics until the peer closes, so that a page opens with their recent history. */
export class Recorder {
  readonly leaders: LeaderChange[] = [];
  readonly samples: Sample[] = [];
  clusterId = '';
  backups: Cluster['backups'] = { lastAt: 0, dueAt: 0 };
  #roster: readonly RosterMember[] = [];
  #polledAtMs = -Infinity;
  #polling: Promise<void> = Promise.resolve();
  readonly #peer: Peer;
  #last: Reading | undefined;
  #sampledAtMs = -Infinity;
  #sampling: Promise<void> = Promise.resolve();

  constructor(peer: Peer) {
    this.#peer = peer;
    const timer = setInterval(() => void this.sample(), idleSampleMs).unref();
    void peer.closed.then(() => clearInterval(timer));
    void this.sample();
    // A stopped peer reports its state through `status()`.
    this.#followLeaders().catch(() => undefined);
  }

  /** Takes a sample unless the last one is recent. Never rejects. */
  sample(): Promise<void> {
    if (monotonicNow() - this.#sampledAtMs < sampleMs) return this.#sampling;
    this.#sampledAtMs = monotonicNow();
    this.#sampling = this.#peer.metrics({ timeoutMs: sampleMs }).then(
      (metrics) => this.#record(metrics),
      () => undefined,
    );
    return this.#sampling;
  }

  /** What the members report about themselves. Only a page that has just opened waits for the answers. */
  async roster(engine: GatewayEngine): Promise<readonly RosterMember[]> {
    const ageMs = monotonicNow() - this.#polledAtMs;
    if (ageMs >= pollMs) {
      this.#polledAtMs = monotonicNow();
      const asking = engine.roster({ consistency: 'any', poll: true }, { timeoutMs: sampleMs });
      const polling = asking.then(({ result }) => void (this.#roster = result.members)).catch(() => undefined);
      if (ageMs > idleSampleMs) this.#polling = polling;
    }
    await this.#polling;
    return this.#roster;
  }

  #record({ clusterId, metrics }: PeerMetrics): void {
    this.clusterId = clusterId;
    const total = (name: string): number =>
      [...(metrics[name]?.samples ?? [])].reduce((sum, each) => sum + ('value' in each ? each.value : 0), 0);
    const backupAt = (name: string): number => Math.round(1000 * total(`coterie_backup_${name}_timestamp_seconds`));
    this.backups = { lastAt: backupAt('last_success'), dueAt: backupAt('due') };
    const histogram = metrics['coterie_commit_duration_seconds'];
    const commits = histogram?.type === 'histogram' ? histogram.samples[0] : undefined;
    const now = {
      atMs: monotonicNow(),
      revision: total('coterie_revision'),
      reads: total('coterie_reads_total'),
      commits,
    };
    const last = this.#last;
    // Replaying the log would look like a burst of writes.
    const { state, catchingUp } = this.#peer.status();
    this.#last = state === 'starting' || state === 'rebuilding' || catchingUp !== undefined ? undefined : now;
    if (last === undefined) return;
    const rate = (name: 'revision' | 'reads'): number =>
      (Math.max(0, now[name] - last[name]) * 1000) / (now.atMs - last.atMs);
    const at = wallNow();
    // A chart needs ascending times, also after the system clock was set back.
    const kept = this.samples.filter((each) => each.at < at && each.at > at - limits.chartMs);
    const sample = { at, writes: rate('revision'), reads: rate('reads'), ...latencyOf(last.commits, commits) };
    this.samples.splice(0, Infinity, ...kept, sample);
  }

  async #followLeaders(): Promise<void> {
    for await (const { leader, term } of this.#peer.statusChanges()) {
      const last = this.leaders.at(-1);
      if (last?.leader === leader && (leader === undefined || last?.term === term)) continue;
      this.leaders.push({ at: wallNow(), term, leader });
      if (this.leaders.length > limits.leaderChanges) this.leaders.shift();
    }
  }
}

/** The percentile is interpolated within its bucket, as Prometheus does. */
export function latencyOf(
  before: HistogramValue | undefined,
  after: HistogramValue | undefined,
): Pick<Sample, 'meanMs' | 'p99Ms'> {
  const count = (after?.count ?? 0) - (before?.count ?? 0);
  if (after === undefined || count <= 0) return { meanMs: null, p99Ms: null };
  const meanMs = ((after.sum - (before?.sum ?? 0)) * 1000) / count;
  const rank = 0.99 * count;
  let lower = { le: 0, count: 0 };
  for (const [at, bucket] of after.buckets.entries()) {
    const upper = { le: bucket.le, count: bucket.count - (before?.buckets[at]?.count ?? 0) };
    if (upper.count >= rank) {
      const share = (rank - lower.count) / (upper.count - lower.count);
      return { meanMs, p99Ms: (lower.le + (upper.le - lower.le) * share) * 1000 };
    }
    lower = upper;
  }
  return { meanMs, p99Ms: lower.le * 1000 };
}
