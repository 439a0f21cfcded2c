import { invariant } from '@coterie/errors';
import type { RaftCore } from '../core/core.js';
import type { Entry, Index } from '../core/messages.js';
import type { Clock } from '../ports/clock.js';
import type { Observer } from '../ports/observer.js';
import type { ClusterState, CommittedEntry, StateMachine } from '../ports/state-machine.js';
import { decodeEntryBatch } from './entry-batch.js';
import { decodeMemberChange, nextMembers } from './member-records.js';

const noCommands: readonly Uint8Array[] = [];
/** How many entries after the last applied one are prefetched. */
const prefetchEntriesMax = 64;
/**
 * Bytes of waiting entries that are prefetched together. More would evict each other's keys from the machine's cache.
 */
const prefetchBytesMax = 256 * 1024;

/**
 * Bytes of entries applied in one time slice, counting {@link commandWeight} extra per command and entry. That takes a
 * few milliseconds. A returning member has a large backlog, and shares the event loop with the application.
 */
const sliceBytes = 1024 * 1024;
/**
 * The time limit of a slice, because code that is not optimized yet takes ten times as long. A leader gets at least
 * `leaderSliceMs`, so that its clients are answered together and their next writes share one append.
 */
const sliceMs = 4;
const leaderSliceMs = 50;
/**
 * If the application blocks the event loop for long, slices would be too rare to keep up. So a slice grows to this
 * share of the time that entries have waited for it, up to `sliceMsMax`.
 */
const waitedShare = 1 / 4;
const sliceMsMax = 250;
/** The cost of a command besides its bytes. */
const commandWeight = 512;

/**
 * Applies committed entries to the state machine, in order.
 *
 * An entry whose keys are still loading blocks the queue, but never the event loop.
 */
export class Applier {
  readonly #core: RaftCore;
  readonly #machine: StateMachine;
  readonly #observer: Observer;
  readonly #clock: Clock;
  readonly #resume: () => void;
  /** Cleared before `#head`, because under steady writes a slow member's queue may never drain. */
  #queue: (Entry | undefined)[] = [];
  #head = 0;
  #decoded: CommittedEntry | undefined;
  /** Prefetched entries, ascending by index. Some may have been replaced by another leader. */
  #prefetched: CommittedEntry[] = [];
  #preparing = false;
  #prepared = 0;
  #sliceLeftBytes = sliceBytes;
  #sliceLeftMs = sliceMs;
  /** When the last slice ended, if it left entries waiting. */
  #pausedAtMs: number | undefined;
  #applied: Index;
  #cluster: ClusterState;

  /** @param resume called when a load that blocked the queue has ended */
  constructor(core: RaftCore, machine: StateMachine, observer: Observer, clock: Clock, resume: () => void) {
    this.#core = core;
    this.#machine = machine;
    this.#observer = observer;
    this.#clock = clock;
    this.#resume = resume;
    this.#applied = machine.applied().index;
    this.#cluster = machine.cluster() ?? { conf: core.conf, members: [] };
  }

  get applied(): Index {
    return this.#applied;
  }

  get cluster(): ClusterState {
    return this.#cluster;
  }

  /** The number of entries waiting for the state machine. */
  get backlog(): number {
    return this.#queue.length - this.#head;
  }

  /** While the machine is loading: the number of loads started so far. Otherwise undefined. */
  get loading(): number | undefined {
    return this.#preparing ? this.#prepared : undefined;
  }

  /** Whether more entries are ready and wait for the next slice. */
  get paused(): boolean {
    return this.#sliceIsOver && this.backlog > 0 && !this.#preparing;
  }

  /** Call it after yielding to the event loop. */
  beginSlice(): void {
    const waitedMs = this.#pausedAtMs === undefined ? 0 : this.#clock.now() - this.#pausedAtMs;
    this.#pausedAtMs = undefined;
    this.#sliceLeftMs = Math.min(sliceMsMax, Math.max(sliceMs, waitedMs * waitedShare));
    this.#sliceLeftBytes = (sliceBytes * this.#sliceLeftMs) / sliceMs;
    if (this.#core.isLeader) this.#sliceLeftMs = Math.max(this.#sliceLeftMs, leaderSliceMs);
  }

  push(entries: readonly Entry[]): void {
    for (const entry of entries) this.#queue.push(entry);
  }

  /** Lets the machine prefetch what entries will read, while they are being synced. */
  foresee(entries: readonly Entry[]): void {
    if (this.#machine.foresee === undefined) return;
    const endMs = this.#clock.now() + sliceMs;
    for (const entry of entries) {
      // An entry that was committed first is already loading, and would never be removed from the list.
      if (entry.kind !== 'normal' || entry.index <= (this.#decoded?.index ?? this.#applied)) continue;
      if (entry.index > this.#applied + prefetchEntriesMax) return;
      if (this.#prefetched.some(({ index, term }) => index === entry.index && term === entry.term)) continue;
      while ((this.#prefetched.at(-1)?.index ?? 0) >= entry.index) this.#prefetched.pop();
      const decoded = decode(entry);
      this.#prefetched.push(decoded);
      this.#machine.foresee(decoded);
      if (this.#clock.now() >= endMs) return;
    }
  }

  /** Applies ready entries until the slice ends. @returns whether anything was applied */
  run(): boolean {
    if (this.backlog === 0) return false;
    const before = this.#applied;
    let fromMs = this.#clock.now();
    while (this.#head < this.#queue.length && !this.#preparing && !this.#sliceIsOver) {
      const entry = this.#queue[this.#head]!;
      invariant(entry.index === this.#applied + 1, 'entries apply without a gap', {
        index: entry.index,
        applied: this.#applied,
      });
      if (!this.#applyOne(entry)) {
        this.#loadAhead();
        break;
      }
      this.#queue[this.#head++] = undefined;
      this.#sliceLeftBytes -= entry.data.length + commandWeight * (1 + (this.#decoded?.commands.length ?? 0));
      this.#decoded = undefined;
      this.#applied = entry.index;
      const now = this.#clock.now();
      this.#sliceLeftMs -= now - fromMs;
      fromMs = now;
    }
    if (this.#head >= this.backlog) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
    if (this.#applied === before) return false;
    this.#pausedAtMs = this.paused ? fromMs : undefined;
    this.#core.applied(this.#applied);
    this.#observer({ type: 'applied', index: this.#applied });
    return true;
  }

  /** Drops the queue, because the installed snapshot includes its entries. */
  installed(index: Index): void {
    this.#queue = [];
    this.#head = 0;
    this.#decoded = undefined;
    this.#prefetched = [];
    this.#preparing = false;
    this.#applied = index;
    const cluster = this.#machine.cluster();
    invariant(cluster !== undefined, 'a snapshot carries the cluster');
    this.#cluster = cluster;
    this.#observer({ type: 'conf', index, conf: cluster.conf });
  }

  get #sliceIsOver(): boolean {
    return this.#sliceLeftBytes <= 0 || this.#sliceLeftMs <= 0;
  }

  #applyOne(entry: Entry): boolean {
    if (entry.kind === 'conf') {
      this.#takePrefetched(entry);
      this.#applyConf(entry);
      return true;
    }
    this.#decoded ??= this.#takePrefetched(entry) ?? decode(entry);
    const decoded = this.#decoded;
    // The callback may come after a snapshot has replaced the queue.
    const ready = this.#machine.prepare(decoded, () => {
      if (this.#decoded !== decoded) return;
      this.#preparing = false;
      this.#resume();
    });
    if (!ready) {
      this.#preparing = true;
      this.#prepared++;
      return false;
    }
    this.#machine.apply(decoded);
    return true;
  }

  /**
   * Prefetches behind an entry that waits for the disk. After a restart, each later entry would otherwise wait in turn.
   */
  #loadAhead(): void {
    const lastPrefetched = this.#prefetched.at(-1)?.index ?? 0;
    const waiting = this.#queue.slice(this.#head + 1, this.#head + prefetchEntriesMax) as Entry[];
    let bytes = 0;
    this.foresee(
      waiting.filter(({ index, data }) => (bytes += data.length) <= prefetchBytesMax && index > lastPrefetched),
    );
  }

  #takePrefetched({ index, term }: Entry): CommittedEntry | undefined {
    if (this.#prefetched[0]?.index !== index) return undefined;
    const prefetched = this.#prefetched.shift()!;
    // An entry of another term was replaced by a later leader.
    return prefetched.term === term ? prefetched : undefined;
  }

  #applyConf(entry: Entry): void {
    const { change, context } = decodeMemberChange(entry);
    const conf = this.#core.applyConfChange(change, entry.index);
    this.#cluster = { conf, members: nextMembers(this.#cluster.members, change, context, conf) };
    this.#machine.applyCluster({ index: entry.index, term: entry.term }, this.#cluster);
    this.#observer({ type: 'conf', index: entry.index, conf });
  }
}

function decode(entry: Entry): CommittedEntry {
  const { index, term } = entry;
  if (entry.kind === 'empty') return { index, term, stampMs: 0, wallMs: 0, commands: noCommands };
  const { stampMs, wallMs, commands } = decodeEntryBatch(entry.data);
  return { index, term, stampMs, wallMs, commands };
}
