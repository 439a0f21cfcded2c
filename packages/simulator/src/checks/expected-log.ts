import type { AppendBatch, LoadedLog } from '@coterie/raft';
import { entryHash, LogImage } from './log-image.js';

type HardState = NonNullable<AppendBatch['hardState']>;

/** A batch that was submitted to the log and is not known to be synced. */
export interface StagedBatch {
  readonly first: number;
  readonly terms: readonly number[];
  readonly hashes: readonly number[];
  readonly snapshot: { readonly index: number; readonly term: number } | undefined;
  readonly hardState: HardState | undefined;
  readonly mustSync: boolean;
  /** By the member's clock. */
  readonly atMs: number;
}

const emptyHardState: HardState = { term: 0, vote: 0, commit: 0 };

/**
 * A model of one member's log: what was submitted, and what is certain to survive a crash. It is built from the calls
 * to the log's port, never from the member's own state.
 */
export class ExpectedLog {
  /** The member's id; 0 before it has one. */
  id = 0;
  /** The log as the current process has submitted it. */
  staged = new LogImage();
  hard = emptyHardState;
  /** The synced log. */
  disk = new LogImage();
  synced = emptyHardState;
  /** Votes that were synced: term to candidate. */
  readonly votes = new Map<number, number>();
  /** Indexes of the membership changes in the staged log, ascending. */
  confs: number[] = [];
  /** The term in which this member leads; 0 while it does not. */
  leads = 0;
  /** The disk was rolled back, so its content is unknown until it is loaded. */
  rolledBack = false;
  #pending: StagedBatch[] = [];
  /** The synced log before the rollback. */
  #beforeRollback: LogImage | undefined;

  constructor(readonly name: string) {}

  /** The log's files were removed, because the directory never became a member's. */
  erase(): void {
    this.staged = new LogImage();
    this.disk = new LogImage();
    this.hard = emptyHardState;
    this.synced = emptyHardState;
    this.confs = [];
    this.#pending = [];
  }

  /** @param atMs by the member's clock */
  stage(batch: AppendBatch, atMs = 0): StagedBatch {
    const staged: StagedBatch = {
      first: batch.entries[0]?.index ?? 0,
      terms: batch.entries.map((entry) => entry.term),
      hashes: batch.entries.map(entryHash),
      snapshot: batch.snapshot,
      hardState: batch.hardState,
      mustSync: batch.mustSync,
      atMs,
    };
    put(this.staged, staged);
    if (batch.hardState !== undefined) this.hard = batch.hardState;
    if (batch.snapshot !== undefined) this.confs = [];
    if (staged.first > 0) {
      while (this.confs.length > 0 && this.confs.at(-1)! >= staged.first) this.confs.pop();
      for (const { kind, index } of batch.entries) if (kind === 'conf') this.confs.push(index);
    }
    this.#pending.push(staged);
    return staged;
  }

  /** Marks a batch and all earlier ones as durable. */
  durable(batch: StagedBatch): void {
    while (this.#pending.length > 0) {
      const first = this.#pending.shift()!;
      this.#toDisk(first);
      if (first === batch) return;
    }
  }

  /**
   * Whether a leader may count this member for an entry. That includes entries lost in a rollback: the acknowledgement
   * was true when it was sent, and may arrive before the loss can be detected.
   */
  hasSynced(index: number, term: number): boolean {
    return this.disk.termAt(index) === term || this.#beforeRollback?.termAt(index) === term;
  }

  /** The oldest pending batch that something waits for. The log may delay the others. */
  get oldest(): StagedBatch | undefined {
    return this.#pending.find(({ first, mustSync }) => first > 0 || mustSync);
  }

  /** The index up to which the current log is on disk, whatever happens to the pending writes. */
  get stableIndex(): number {
    let stable = this.disk.lastIndex;
    for (const { first, snapshot } of this.#pending) {
      // A crash leaves either the old log or the snapshot's mark. Both have the committed state up to the snapshot's
      // index, because the received state is complete before its mark is written.
      if (snapshot !== undefined) stable = Math.min(stable, snapshot.index);
      if (first > 0 && first <= stable) stable = first - 1;
    }
    return stable;
  }

  /**
   * Checks a loaded log. It must have everything that was synced, plus a prefix of whole pending batches.
   *
   * @returns a description of the problem, if there is one
   */
  load(log: LoadedLog): string | undefined {
    const found = log.entries.map(entryHash);
    this.leads = 0;
    if (this.rolledBack) this.#forget(log, found);
    for (;;) {
      const wrong = this.#difference(log, found);
      if (wrong === undefined) break;
      const next = this.#pending.shift();
      if (next === undefined) return wrong;
      this.#toDisk(next);
    }
    this.#pending = [];
    this.staged = this.disk.copy();
    this.hard = log.hardState;
    this.confs = log.entries.filter(({ kind }) => kind === 'conf').map(({ index }) => index);
    return undefined;
  }

  #forget({ start, entries, hardState }: LoadedLog, hashes: readonly number[]): void {
    this.rolledBack = false;
    this.#pending = [];
    this.synced = hardState;
    this.#beforeRollback = this.disk;
    this.disk = new LogImage();
    this.disk.restart(start.index, start.term);
    entries.forEach(({ index, term }, i) => this.disk.put(index, term, hashes[i]!));
  }

  #toDisk(batch: StagedBatch): void {
    put(this.disk, batch);
    const { hardState } = batch;
    if (hardState === undefined) return;
    if (hardState.vote !== 0) this.votes.set(hardState.term, hardState.vote);
    // A commit index without its own sync may be lost.
    this.synced = batch.mustSync ? hardState : { ...hardState, commit: this.synced.commit };
  }

  #difference(log: LoadedLog, hashes: readonly number[]): string | undefined {
    const { disk, synced } = this;
    const { start, entries, hardState } = log;
    if (hardState.term !== synced.term || hardState.vote !== synced.vote) {
      return `term ${hardState.term} and vote ${hardState.vote} came back, ${synced.term} and ${synced.vote} were synced`;
    }
    if (hardState.commit < synced.commit) return `commit ${hardState.commit} came back, ${synced.commit} was synced`;
    const last = start.index + entries.length;
    if (last !== disk.lastIndex) return `a log up to ${last} came back, ${disk.lastIndex} was synced`;
    const termAtStart = disk.termAt(start.index);
    if (termAtStart !== undefined && termAtStart !== start.term) {
      return `the log starts at ${start.index} of term ${start.term}, the synced entry there is of term ${termAtStart}`;
    }
    const wrong = entries.findIndex(
      ({ index, term }, i) => disk.termAt(index) !== term || disk.hashAt(index) !== hashes[i],
    );
    return wrong < 0 ? undefined : `entry ${entries[wrong]!.index} came back as another one than was synced`;
  }
}

function put(image: LogImage, { first, terms, hashes, snapshot }: StagedBatch): void {
  if (snapshot !== undefined) image.restart(snapshot.index, snapshot.term);
  for (let i = 0; i < terms.length; i++) image.put(first + i, terms[i]!, hashes[i]!);
}
