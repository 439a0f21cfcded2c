import { invariant, type CoterieError } from '@coterie/errors';
import type { Clock, CommittedEntry, Entry, SubmitResult, TurnScheduler, WallClock } from '@coterie/raft';
import { TimeSlice } from '@coterie/system';
import type { MvccStateMachine } from '../machine.js';
import { whyBehind } from '../session/write-admission.js';
import type { Store } from '@coterie/store';
import type { LogToReplay, Wal } from '@coterie/wal';
import { decodeLocalEntry, encodeLocalEntry, localTerm } from './local-entry.js';

/**
 * When a write resolves: once it is on disk (`fsync`), or once the operating system has it (`os`).
 *
 * With `os`, a killed process loses nothing. A power failure may lose the writes of about the last second. Only the
 * newest are lost, so what remains is a state that the store once had.
 */
export type Durability = 'fsync' | 'os';

/** The limits of a single-process log. */
export interface LocalLogLimits {
  /** Bytes of the commands of one entry; one command always fits. Default 1 MiB. */
  readonly entryBytes: number;
  /** Commands of one entry. Default 1,024. */
  readonly entryCommands: number;
  /** Bytes of commands queued for the next entries. Beyond that, writes get ERR_OVERLOADED. Default 16 MiB. */
  readonly queueBytes: number;
}

export const defaultLocalLogLimits: LocalLogLimits = {
  entryBytes: 1 << 20,
  entryCommands: 1024,
  queueBytes: 16 << 20,
};

/** With the durability `os`, the log is synced after this much time, or this many bytes. */
const syncEveryMs = 1000;
const syncEveryBytes = 16 << 20;

export interface LocalLogParts {
  readonly wal: Wal;
  readonly machine: MvccStateMachine;
  readonly clock: Clock;
  readonly wall: WallClock;
  readonly turns: TurnScheduler;
  readonly limits: LocalLogLimits;
  readonly durability: Durability;
  /** After this call, nothing is accepted or applied. */
  readonly failed: (error: unknown) => void;
  /** The log time at the start, if it is later than the last entry's. */
  readonly notedMs?: number | undefined;
}

/**
 * The write path of a single-process store. The commands of one event-loop iteration become one entry, which is written
 * with other pending entries and then applied. Every entry in the log is committed.
 *
 * A `RaftNode` without peers could lead too, but it writes a term, a vote and an entry at each start, whereas a store
 * that is only read writes nothing. It also keeps the log in memory for followers instead of replaying it from files,
 * and never answers before the sync. The two have different entry formats, and share the state machine, sessions and
 * maintenance.
 */
export class LocalLog {
  readonly #parts: LocalLogParts;
  readonly #baseMs: number;
  readonly #sinceMs: number;
  #logTimeMs: number;
  #queue: Uint8Array[] = [];
  #queueBytes = 0;
  #scheduled = false;
  #lastIndex: number;
  #seq = 0;
  /** Written, in order, and not applied yet. */
  #committed: CommittedEntry[] = [];
  #head = 0;
  #preparing = false;
  #running = false;
  #unsyncedBytes = 0;
  #unsynced = 0;
  #timer: unknown;
  #stopped = false;
  #drained: (() => void) | undefined;

  /** @param lastIndex the index of the log's last entry, which the machine has applied */
  constructor(parts: LocalLogParts, lastIndex: number) {
    invariant(parts.machine.applied().index === lastIndex, 'the log is replayed before it is written', { lastIndex });
    this.#parts = parts;
    this.#lastIndex = lastIndex;
    this.#logTimeMs = this.#baseMs = Math.max(parts.machine.logTimeMs(), parts.notedMs ?? 0);
    this.#sinceMs = parts.clock.now();
    if (parts.durability === 'os') this.#timer = parts.clock.setInterval(() => this.#sync(), syncEveryMs);
  }

  /**
   * The next entry's timestamp: the log time at the start, plus the monotonic time since. It never goes back, even if
   * the clock does.
   */
  logTimeMs(): number {
    this.#logTimeMs = Math.max(this.#logTimeMs, Math.floor(this.#baseMs + (this.#parts.clock.now() - this.#sinceMs)));
    return this.#logTimeMs;
  }

  /** Why commands are refused now: the disk, the store or the queue cannot keep up, or the disk is full. */
  whyRefuse(): CoterieError | undefined {
    const { machine, wal, limits } = this.#parts;
    // The machine's checkpoint may be waiting for entries that are acknowledged but not synced.
    if (machine.overloaded) this.#sync();
    return whyBehind({ machine, log: wal }, this.#queueBytes >= limits.queueBytes);
  }

  submit(commands: readonly Uint8Array[]): SubmitResult {
    if (this.#stopped) return { ok: false, reason: 'closed' };
    if (this.whyRefuse() !== undefined) return { ok: false, reason: 'overloaded' };
    for (const command of commands) {
      this.#queue.push(command);
      this.#queueBytes += command.length;
    }
    this.#schedule();
    return { ok: true };
  }

  /** Resolves when every accepted command is applied or never will be, and starts their sync. */
  async drain(): Promise<void> {
    while (!this.#stopped && (this.#queue.length > 0 || this.#head < this.#committed.length || this.#waiting > 0)) {
      await new Promise<void>((resolve) => (this.#drained = resolve));
    }
    this.#sync();
  }

  /** Stops accepting and applying commands. Idempotent. */
  stop(): void {
    this.#stopped = true;
    if (this.#timer !== undefined) this.#parts.clock.clearInterval(this.#timer);
    this.#timer = undefined;
    this.#drained?.();
  }

  /** Entries that were appended but are not applied yet. */
  get #waiting(): number {
    const { machine } = this.#parts;
    return this.#lastIndex - machine.applied().index;
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#parts.turns.defer(() => {
      this.#scheduled = false;
      this.#guard(() => this.#flush());
    });
  }

  #flush(): void {
    const { machine, wall, wal, durability } = this.#parts;
    const mustSync = durability === 'fsync';
    while (this.#queue.length > 0 && !this.#stopped) {
      const entry: CommittedEntry = {
        index: ++this.#lastIndex,
        // A store restored from a cluster's backup continues in that cluster's term.
        term: Math.max(localTerm, machine.applied().term),
        stampMs: this.logTimeMs(),
        wallMs: wall.wallMs(),
        commands: this.#take(),
      };
      const encoded = encodeLocalEntry(entry);
      wal.append({ seq: this.#seq++, entries: [encoded], mustSync }, (error) => {
        if (error !== undefined) this.#fail(error);
        else this.#written(entry, encoded.data.length);
      });
      machine.foresee(entry);
    }
  }

  /** The commands of one entry. */
  #take(): readonly Uint8Array[] {
    const { entryBytes, entryCommands } = this.#parts.limits;
    let bytes = 0;
    let count = 0;
    for (; count < this.#queue.length && count < entryCommands; count++) {
      const { length } = this.#queue[count]!;
      if (count > 0 && bytes + length > entryBytes) break;
      bytes += length;
    }
    this.#queueBytes -= bytes;
    return this.#queue.splice(0, count);
  }

  #written(entry: CommittedEntry, bytes: number): void {
    if (this.#stopped) return;
    if (this.#parts.durability === 'fsync') {
      this.#parts.machine.logDurable(entry.index);
    } else {
      this.#unsynced = entry.index;
      this.#unsyncedBytes += bytes;
      if (this.#unsyncedBytes >= syncEveryBytes) this.#sync();
    }
    this.#committed.push(entry);
    this.#guard(() => this.#apply());
  }

  /** Syncs the writes that were acknowledged before their sync. Only then may a checkpoint include them. */
  #sync(): void {
    const last = this.#unsynced;
    if (last === 0 || this.#stopped) return;
    this.#unsynced = 0;
    this.#unsyncedBytes = 0;
    this.#parts.wal.append({ seq: this.#seq++, entries: [], mustSync: true }, (error) => {
      if (error !== undefined) this.#fail(error);
      else if (!this.#stopped) this.#parts.machine.logDurable(last);
    });
  }

  #apply(): void {
    if (this.#running) return;
    const { machine, clock, turns } = this.#parts;
    const slice = new TimeSlice(clock, turns);
    while (this.#head < this.#committed.length && !this.#preparing && !this.#stopped) {
      if (slice.isOver) {
        this.#running = true;
        turns.defer(() => {
          this.#running = false;
          this.#guard(() => this.#apply());
        });
        return;
      }
      const entry = this.#committed[this.#head]!;
      const ready = machine.prepare(entry, () => {
        this.#preparing = false;
        this.#guard(() => this.#apply());
      });
      if (!ready) {
        this.#preparing = true;
        return;
      }
      machine.apply(entry);
      this.#head++;
    }
    if (this.#head < this.#committed.length) return;
    this.#committed = [];
    this.#head = 0;
    this.#drained?.();
  }

  #guard(work: () => void): void {
    if (this.#stopped) return;
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    if (this.#stopped) return;
    this.stop();
    this.#parts.failed(error);
  }
}

/** A replay prefetches the keys of this many entries together, or of this many bytes of them. */
const replayGroup = { entries: 64, bytes: 64 << 10 };
/**
 * After this many bytes of entries, a replay writes a checkpoint and clears the caches. It must need far less memory
 * than the writes did, because the last process may have run out of it with these very changes.
 *
 * The usual thresholds would be faster, but nothing shows when they are safe: memtables and caches are outside the
 * heap, and other stores and processes share the container.
 */
const replayCheckpointBytes = 2 << 20;

/**
 * Applies the entries after the checkpoint.
 *
 * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
 */
export async function replayLog(
  log: LogToReplay,
  store: Pick<Store, 'runningCheckpoint'>,
  { machine, clock, turns }: Pick<LocalLogParts, 'machine' | 'clock' | 'turns'>,
): Promise<void> {
  machine.logDurable(log.lastIndex);
  const slice = new TimeSlice(clock, turns);
  let bytes = 0;
  for (const group of inGroups(log.behind(machine.applied().index))) {
    // A lone writer's entry has one key, and a disk read of its own would cost more than its apply.
    for (const entry of group.entries) machine.foresee(entry);
    for (const entry of group.entries) {
      await prepared(machine, entry);
      machine.apply(entry);
      // Small entries can fill the memtable too, as deletes of large values do.
      if (store.runningCheckpoint !== undefined) await store.runningCheckpoint;
      if (slice.isOver) await slice.rest();
    }
    bytes += group.bytes;
    if (bytes < replayCheckpointBytes) continue;
    bytes = 0;
    // Only between groups, because the caches hold what is prefetched.
    await machine.unload();
  }
}

interface EntryGroup {
  readonly entries: CommittedEntry[];
  bytes: number;
}

function* inGroups(entries: Iterable<Entry>): Generator<EntryGroup, void> {
  let group: EntryGroup = { entries: [], bytes: 0 };
  for (const encoded of entries) {
    group.entries.push(decodeLocalEntry(encoded));
    group.bytes += encoded.data.length;
    if (group.entries.length < replayGroup.entries && group.bytes < replayGroup.bytes) continue;
    yield group;
    group = { entries: [], bytes: 0 };
  }
  yield group;
}

async function prepared(machine: MvccStateMachine, entry: CommittedEntry): Promise<void> {
  let ready = false;
  while (!ready) {
    await new Promise<void>((resolve) => {
      ready = machine.prepare(entry, resolve);
      if (ready) resolve();
    });
  }
}
