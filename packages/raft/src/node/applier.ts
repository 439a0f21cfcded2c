import { invariant } from '@coterie/errors';
import type { RaftCore } from '../core/core.js';
import type { Entry, Index } from '../core/messages.js';
import type { Clock } from '../ports/clock.js';
import type { Observer } from '../ports/observer.js';
import type { ClusterState, CommittedEntry, StateMachine } from '../ports/state-machine.js';
import { decodeEntryBatch } from './entry-batch.js';
import { decodeMemberChange, nextMembers } from './member-records.js';

const noCommands: readonly Uint8Array[] = [];
/** How far behind the last applied entry the machine is told of entries; further ones it hears of later. */
const foreseenMax = 64;
/** Bytes of waiting entries whose keys are loaded together, lest they drive each other out of the machine's memory. */
const aheadBytesMax = 256 * 1024;

/**
 * Bytes of entries that are applied at a stretch, with {@link commandWeight} more for each command and each entry: some
 * milliseconds. A member that comes back has many of them to apply, and an application beside it.
 */
const stretchBytes = 1024 * 1024;
/**
 * Time for them, since code that has just been loaded takes ten times as long: no entry is begun after it. A leader
 * gets at least `leaderStretchMs`: its clients are answered together and write together again, in one append.
 */
const stretchMs = 4;
const leaderStretchMs = 50;
/**
 * Beside an application with long turns such stretches would be too few to keep up. So a stretch grows to this part of
 * the time for which entries have waited for it, up to `stretchMsMax`.
 */
const waitedShare = 1 / 4;
const stretchMsMax = 250;
/** What a command costs beside its bytes. */
const commandWeight = 512;

/**
 * Hands committed entries to the state machine, one after the other, in order.
 *
 * An entry whose keys are still being loaded stops the queue, never the event loop; what is committed meanwhile queues
 * up behind it.
 */
export class Applier {
  readonly #core: RaftCore;
  readonly #machine: StateMachine;
  readonly #observer: Observer;
  readonly #clock: Clock;
  readonly #resume: () => void;
  /** Empty before `#head`: under steady writes the queue of a slow member may never run out. */
  #queue: (Entry | undefined)[] = [];
  #head = 0;
  #decoded: CommittedEntry | undefined;
  /** Ascending by index. Among them may be entries that another leader has replaced. */
  #foreseen: CommittedEntry[] = [];
  #preparing = false;
  #prepared = 0;
  #stretch = stretchBytes;
  #stretchLeftMs = stretchMs;
  /** When the last stretch ended, if it left entries waiting. */
  #pausedAtMs: number | undefined;
  #applied: Index;
  #cluster: ClusterState;

  /** @param resume called when a load that stopped the queue has ended */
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

  /** Entries that wait for the state machine. */
  get backlog(): number {
    return this.#queue.length - this.#head;
  }

  /**
   * How often the machine was asked to load something, while it is loading; undefined while nothing waits for that.
   */
  get loading(): number | undefined {
    return this.#preparing ? this.#prepared : undefined;
  }

  /** More could be applied, and waits for the next stretch. */
  get paused(): boolean {
    return this.#stretchIsOver && this.backlog > 0 && !this.#preparing;
  }

  /** Others have had the event loop. */
  beginStretch(): void {
    const waitedMs = this.#pausedAtMs === undefined ? 0 : this.#clock.now() - this.#pausedAtMs;
    this.#pausedAtMs = undefined;
    this.#stretchLeftMs = Math.min(stretchMsMax, Math.max(stretchMs, waitedMs * waitedShare));
    this.#stretch = (stretchBytes * this.#stretchLeftMs) / stretchMs;
    if (this.#core.isLeader) this.#stretchLeftMs = Math.max(this.#stretchLeftMs, leaderStretchMs);
  }

  push(entries: readonly Entry[]): void {
    for (const entry of entries) this.#queue.push(entry);
  }

  /** Entries that are on their way into the log: the machine may load what they will read while they are synced. */
  foresee(entries: readonly Entry[]): void {
    if (this.#machine.foresee === undefined) return;
    const endMs = this.#clock.now() + stretchMs;
    for (const entry of entries) {
      // One that was committed first is being loaded by now, and nobody would take it out again.
      if (entry.kind !== 'normal' || entry.index <= (this.#decoded?.index ?? this.#applied)) continue;
      if (entry.index > this.#applied + foreseenMax) return;
      if (this.#foreseen.some(({ index, term }) => index === entry.index && term === entry.term)) continue;
      while ((this.#foreseen.at(-1)?.index ?? 0) >= entry.index) this.#foreseen.pop();
      const decoded = decode(entry);
      this.#foreseen.push(decoded);
      this.#machine.foresee(decoded);
      if (this.#clock.now() >= endMs) return;
    }
  }

  /** Applies what is ready, to the end of the stretch. @returns whether anything was applied */
  run(): boolean {
    if (this.backlog === 0) return false;
    const before = this.#applied;
    let fromMs = this.#clock.now();
    while (this.#head < this.#queue.length && !this.#preparing && !this.#stretchIsOver) {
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
      this.#stretch -= entry.data.length + commandWeight * (1 + (this.#decoded?.commands.length ?? 0));
      this.#decoded = undefined;
      this.#applied = entry.index;
      const now = this.#clock.now();
      this.#stretchLeftMs -= now - fromMs;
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

  /** A snapshot has become the state: what was queued before it is in it. */
  installed(index: Index): void {
    this.#queue = [];
    this.#head = 0;
    this.#decoded = undefined;
    this.#foreseen = [];
    this.#preparing = false;
    this.#applied = index;
    const cluster = this.#machine.cluster();
    invariant(cluster !== undefined, 'a snapshot carries the cluster');
    this.#cluster = cluster;
    this.#observer({ type: 'conf', index, conf: cluster.conf });
  }

  get #stretchIsOver(): boolean {
    return this.#stretch <= 0 || this.#stretchLeftMs <= 0;
  }

  #applyOne(entry: Entry): boolean {
    if (entry.kind === 'conf') {
      this.#takeForeseen(entry);
      this.#applyConf(entry);
      return true;
    }
    this.#decoded ??= this.#takeForeseen(entry) ?? decode(entry);
    const decoded = this.#decoded;
    // The callback may come after a snapshot has replaced the queue: it then speaks of an entry that no longer waits.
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

  /** An entry waits for the disk. In a member that was just started, each one behind it would do so in its turn. */
  #loadAhead(): void {
    const told = this.#foreseen.at(-1)?.index ?? 0;
    const waiting = this.#queue.slice(this.#head + 1, this.#head + foreseenMax) as Entry[];
    let bytes = 0;
    this.foresee(waiting.filter(({ index, data }) => (bytes += data.length) <= aheadBytesMax && index > told));
  }

  #takeForeseen({ index, term }: Entry): CommittedEntry | undefined {
    if (this.#foreseen[0]?.index !== index) return undefined;
    const foreseen = this.#foreseen.shift()!;
    // Index and term name an entry: one of another term has been replaced by another leader's.
    return foreseen.term === term ? foreseen : undefined;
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
