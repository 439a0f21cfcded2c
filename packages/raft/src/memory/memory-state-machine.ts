import { CoterieError, invariant } from '@coterie/errors';
import type { Index, Term } from '../core/messages.js';
import type { ClusterState, CommittedEntry, StateMachine, StateMachineHost } from '../ports/state-machine.js';
import type { KeptSnapshot, MemorySnapshotStore } from './memory-snapshot-store.js';
import { decodeImage, encodeImage } from './state-image.js';

/** Options of {@link MemoryStateMachine}: its state, and how commands change it. */
export interface MemoryStateMachineOptions<S> {
  /** Returns a new initial state on each call. */
  readonly initial: () => S;
  /**
   * Returns the state after a command, either mutated or new. It must be deterministic: no clock, randomness or input
   * other than its arguments. It must not modify the command, and must copy what it keeps. Throwing stops the member.
   */
  readonly fold: (state: S, command: Uint8Array, entry: CommittedEntry) => S;
  /** Serializes the state. Called between applies. */
  readonly encode: (state: S) => Uint8Array;
  /** Deserializes the output of `encode`. The result must not share memory with `bytes`. */
  readonly decode: (bytes: Uint8Array) => S;
  /** Stores the checkpoints that a restart loads. Each member needs its own. */
  readonly snapshots: MemorySnapshotStore;
  /** Calls `fn` once, asynchronously, to report a checkpoint. `setImmediate` works. */
  readonly defer: (fn: () => void) => void;
  /** The start of the loaded log: `load().start.index`. Default 0, for a log that has all entries. */
  readonly logStart?: Index;
  /** Entries between two checkpoints. Default 1,000. */
  readonly checkpointEntries?: number;
  /** Bytes of commands after which a checkpoint is due, even before `checkpointEntries`. Default: no limit. */
  readonly checkpointBytes?: number;
}

/**
 * An in-memory state machine that folds the log's commands into a state, with checkpoints in a
 * {@link MemorySnapshotStore}.
 *
 * It implements the whole contract. Use it directly for small states (a register, a counter, a few thousand settings),
 * or as a model for larger ones. A checkpoint encodes the whole state at once. No other checkpoint starts while one
 * waits for the log to become durable.
 *
 * @example
 * ```ts
 * import { MemorySnapshotStore, MemoryStateMachine } from 'coterie/raft';
 *
 * const counter = new MemoryStateMachine<number>({
 *   initial: () => 0,
 *   fold: (sum, command) => sum + command.length,
 *   encode: (sum) => Buffer.from(String(sum)),
 *   decode: (bytes) => Number(Buffer.from(bytes).toString()),
 *   snapshots: new MemorySnapshotStore(),
 *   defer: setImmediate,
 * });
 * counter.apply({ index: 1, term: 1, stampMs: 5, wallMs: 0, commands: [Uint8Array.of(1, 2, 3)] });
 * console.log(counter.state);
 * ```
 */
export class MemoryStateMachine<S> implements StateMachine {
  readonly #options: MemoryStateMachineOptions<S>;
  readonly #checkpointEntries: number;
  #state: S;
  #at: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };
  #cluster: ClusterState | undefined;
  #logTimeMs = 0;
  #checkpointedIndex: Index = 0;
  #bytesSinceCheckpoint = 0;
  #durable: Index = 0;
  #frozen: KeptSnapshot | undefined;
  #checkpointScheduled = false;
  #host: StateMachineHost | undefined;
  #closed = false;

  /** @throws CoterieError ERR_INVALID_ARGUMENT; ERR_CORRUPT if there is a gap between the snapshots and the log */
  constructor(options: MemoryStateMachineOptions<S>) {
    const every = options.checkpointEntries ?? 1_000;
    if (!Number.isSafeInteger(every) || every < 1) {
      const message = 'checkpointEntries must be a positive whole number';
      throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'checkpointEntries' });
    }
    this.#options = options;
    this.#checkpointEntries = every;
    this.#state = options.initial();
    const found = options.snapshots.open(options.logStart ?? 0, (snapshot) => {
      if (!this.#closed) this.#restore(snapshot);
    });
    if (found !== undefined) this.#restore(found);
  }

  /** The state as of `applied()`. Do not modify it. */
  get state(): S {
    return this.#state;
  }

  applied(): { readonly index: Index; readonly term: Term } {
    return this.#at;
  }

  cluster(): ClusterState | undefined {
    return this.#cluster;
  }

  logTimeMs(): number {
    return this.#logTimeMs;
  }

  attach(host: StateMachineHost): void {
    this.#host = host;
  }

  /** Everything is in memory. */
  prepare(_entry: CommittedEntry, _ready: () => void): boolean {
    return true;
  }

  apply(entry: CommittedEntry): void {
    this.#advance(entry);
    for (const command of entry.commands) this.#state = this.#options.fold(this.#state, command, entry);
    for (const command of entry.commands) this.#bytesSinceCheckpoint += command.length;
    this.#logTimeMs = Math.max(this.#logTimeMs, entry.stampMs);
    this.#freeze();
  }

  applyCluster(at: { readonly index: Index; readonly term: Term }, state: ClusterState): void {
    this.#advance(at);
    this.#cluster = state;
    this.#freeze();
  }

  logDurable(index: Index): void {
    this.#durable = index;
    this.#scheduleCheckpoint();
  }

  close(): Promise<void> {
    this.#closed = true;
    this.#frozen = undefined;
    return Promise.resolve();
  }

  #advance({ index, term }: { readonly index: Index; readonly term: Term }): void {
    invariant(!this.#closed, 'nothing is applied after close', { index });
    invariant(index === this.#at.index + 1, 'entries apply without a gap', { index, applied: this.#at.index });
    this.#at = { index, term };
  }

  /** Captures the current state, which becomes a checkpoint once the log is durable up to here. */
  #freeze(): void {
    if (this.#frozen !== undefined || this.#cluster === undefined) return;
    const large = this.#bytesSinceCheckpoint >= (this.#options.checkpointBytes ?? Infinity);
    if (!large && this.#at.index - this.#checkpointedIndex < this.#checkpointEntries) return;
    this.#bytesSinceCheckpoint = 0;
    const { members, conf } = this.#cluster;
    const state = encodeImage(members, this.#logTimeMs, this.#options.encode(this.#state));
    this.#frozen = { ...this.#at, conf, state };
    this.#scheduleCheckpoint();
  }

  /** Deferred, because a checkpoint reported from inside an apply would truncate the log that the driver is reading. */
  #scheduleCheckpoint(): void {
    if (this.#checkpointScheduled || this.#frozen === undefined || this.#frozen.index > this.#durable) return;
    this.#checkpointScheduled = true;
    this.#options.defer(() => {
      this.#checkpointScheduled = false;
      this.#checkpoint();
    });
  }

  #checkpoint(): void {
    const frozen = this.#frozen;
    // Meanwhile, a new leader may have overwritten durable entries, or a snapshot may have replaced the state.
    if (this.#closed || frozen === undefined || frozen.index > this.#durable) return;
    this.#frozen = undefined;
    try {
      this.#options.snapshots.keep(frozen);
    } catch (error) {
      // A store on files may find no descriptor. The log then keeps these entries until the next checkpoint.
      const { code } = ((error as Error).cause ?? error) as { readonly code?: string };
      if (code === 'EMFILE' || code === 'ENFILE') this.#checkpointedIndex = frozen.index;
      else this.#host?.failed(error as Error);
      return;
    }
    this.#checkpointedIndex = frozen.index;
    this.#host?.checkpointed({ index: frozen.index, term: frozen.term });
  }

  #restore({ index, term, conf, state }: KeptSnapshot): void {
    invariant(index >= this.#at.index, 'a snapshot never goes back', { index, applied: this.#at.index });
    const image = decodeImage(state);
    this.#state = this.#options.decode(image.state);
    this.#at = { index, term };
    this.#cluster = { conf, members: image.members };
    this.#logTimeMs = image.logTimeMs;
    this.#checkpointedIndex = index;
    this.#frozen = undefined;
  }
}
