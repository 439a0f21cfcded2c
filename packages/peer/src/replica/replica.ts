import { CoterieError } from '@coterie/errors';
import type { EngineStream } from '@coterie/kv';
import type { MvccLimits } from '@coterie/kv/commands';
import {
  isBehind,
  isNoteDue,
  MvccStateMachine,
  DuplicateFilter,
  whyBehind,
  whyRefuseWrite,
  type BackupChunk,
  type MaintenanceHost,
} from '@coterie/mvcc';
import {
  RaftNode,
  type Clock,
  type CoreConfig,
  type LoadedLog,
  type NodeOptions,
  type Observer,
  type Random,
  type SubmitResult,
  type Transport,
  type TurnScheduler,
  type WallClock,
} from '@coterie/raft';
import { ownerOf, Proposer, WriteQueue } from '@coterie/session';
import type { Store } from '@coterie/store';
import type { LogToResume } from '@coterie/wal';
import type { Identity } from '../data-dir/identity.js';
import { wholeLog } from '../data-dir/member-log.js';
import type { MemberLog, PeerStorage } from '../data-dir/storage.js';
import { ClientSessions } from './client-sessions.js';
import { LogTimeSync } from './log-time-sync.js';
import { DamagedStore, errorForCall } from './peer-errors.js';
import { RestartBarrier } from './restart-barrier.js';

/** Time, turns and chance. */
export interface SystemPorts {
  readonly clock: Clock;
  readonly turns: TurnScheduler;
  readonly wall: WallClock;
  readonly random: Random;
}

export interface ReplicaParts {
  readonly ports: SystemPorts;
  readonly storage: PeerStorage;
  readonly transport: Transport;
  readonly identity: Identity;
  readonly options: NodeOptions;
  readonly core?: Partial<CoreConfig> | undefined;
  readonly limits: Partial<MvccLimits>;
  /** The highest feature level that this member takes part in. */
  readonly featureLevel: number;
  readonly requestTimeoutMs: number;
  /** As of a {@link WriteQueue}. */
  readonly patient?: boolean | undefined;
  readonly observer: Observer;
  /** As of a raft node. */
  readonly unreadable: (index: number, error: Error) => void;
  /** At multiples of which index state hashes are kept. */
  readonly hashEvery?: number | undefined;
  /** Why no command is taken just now, whatever room there is. */
  readonly whyPaused: () => CoterieError | undefined;
}

/**
 * One member's copy of the state and what keeps it: log, store, state machine, raft node, and the session of this
 * process's writes.
 */
export class Replica implements MaintenanceHost {
  readonly identity: Identity;
  readonly log: MemberLog;
  readonly machine: MvccStateMachine;
  readonly node: RaftNode;
  readonly proposer: Proposer;
  /** The way of this process's writes to the proposer. */
  readonly queue: WriteQueue;
  readonly before: RestartBarrier;
  /** Who hears of the sessions of remote clients. */
  readonly clients: ClientSessions;
  readonly #wall: WallClock;
  readonly #logTime: LogTimeSync;
  readonly #storage: PeerStorage;
  /** Log time as it was noted last. */
  #notedMs = 0;

  private constructor(parts: ReplicaParts, log: MemberLog, loaded: LoadedLog, machine: MvccStateMachine) {
    const { ports, identity } = parts;
    this.identity = identity;
    this.#wall = ports.wall;
    this.log = log;
    this.#storage = parts.storage;
    this.machine = machine;
    this.before = new RestartBarrier(loaded, machine.applied().index);
    this.clients = new ClientSessions(machine);
    const filter = new DuplicateFilter();
    // Before the proposer: what apply refuses must be forgotten by the time it is sent again.
    machine.listen(filter);
    machine.listen(this.clients);
    const lent = { ...loaded };
    this.node = new RaftNode({
      id: identity.memberId!,
      options: parts.options,
      core: { ...parts.core, group: identity.uid! },
      loaded: lent,
      logTime: parts.storage.notedTime(),
      storage: log,
      machine,
      snapshots: machine,
      transport: parts.transport,
      clock: ports.clock,
      wall: ports.wall,
      turns: ports.turns,
      random: ports.random,
      observer: (event) => parts.observer(event),
      unreadable: (index, error) => {
        // A snapshot is the last checkpoint. One from before the damage would lead its receiver back to it, for ever.
        if (machine.checkpointIndex < machine.applied().index) machine.checkpointSoon();
        parts.unreadable(index, error);
      },
      overloaded: () => parts.whyPaused() !== undefined || isBehind(this),
      filter,
    });
    // The core has the entries now. The node keeps its parts, through which they would never leave the memory.
    lent.entries = [];
    this.#logTime = new LogTimeSync(this.node, identity.memberId!, machine);
    const { limits, requestTimeoutMs, patient } = parts;
    const writes = { ...ports, limits, requestTimeoutMs, patient, leaderKnown: () => this.node.leader !== 0 };
    this.proposer = new Proposer({
      ...writes,
      replica: machine,
      owner: ownerOf(identity.incarnation),
      submit: (commands) => this.node.submit(commands),
      resendMs: parts.options.electionTimeoutMs,
    });
    this.queue = new WriteQueue({
      ...writes,
      whyRefuse: (request) => {
        const paused = parts.whyPaused();
        if (paused !== undefined) return errorForCall(paused, 'not-applied');
        return whyBehind(this, this.node.overloaded) ?? whyRefuseWrite(this, request);
      },
      take: (request, control) => this.proposer.write(request, control),
    });
  }

  /**
   * Opens a member's log and store and starts it.
   *
   * @throws DamagedStore when it is the store alone that is damaged; CoterieError ERR_CORRUPT when the log is, or does
   *   not hold the entry where the store stands; ERR_FEATURE_LEVEL when the cluster is further than this build;
   *   ERR_STORAGE
   */
  static async open(parts: ReplicaParts): Promise<Replica> {
    const log = parts.storage.openLog(parts.identity);
    let opened: Store | undefined;
    try {
      const pause = (): Promise<void> => new Promise((resolve) => parts.ports.turns.defer(resolve));
      const found = (await log.loadEnd?.(pause)) ?? wholeLog(log.load());
      const store = await parts.storage.openStore(found.start.index).catch(asDamage);
      opened = store;
      // Before anything of it is believed. A log that ends before it has lost what it acknowledged: that is no damage
      // of the store, and throwing the store away would take away the only witness.
      const at = store.recovered();
      checkFit(found, at);
      return new Replica(parts, log, await found.from(at.appliedIndex), openMachine(store, parts));
    } catch (error) {
      await opened?.close();
      await log.close();
      throw error;
    }
  }

  /** A backup of this moment. */
  backup(): EngineStream<BackupChunk> {
    const { clusterId, uid } = this.identity;
    return this.machine.backup({ source: 'peer', clusterId, uid: String(uid), wallMs: this.#wall.wallMs() });
  }

  logTimeMs(): number | undefined {
    return this.node.logTimeMs();
  }

  noteTime(): void {
    const note = this.node.logTimeNote();
    if (!isNoteDue(note, this.#notedMs, this.machine.nextLeaseEndMs)) return;
    this.#notedMs = note.logTimeMs;
    this.#storage.noteTime(note);
  }

  follow(): void {
    this.#logTime.tick();
  }

  submit(commands: readonly Uint8Array[]): SubmitResult {
    return this.node.submit(commands);
  }

  /** Where the last durable checkpoint stands. */
  get checkpointIndex(): number {
    return this.machine.checkpointIndex;
  }

  /** Stops at once, without any of the work of an orderly close. Safe to call twice. */
  halt(reason: CoterieError): void {
    this.node.stop();
    this.queue.close(reason);
    this.proposer.close(reason);
    this.clients.close(reason);
  }

  /** Stops, ends watches, writes what was given to the log and closes it. */
  async close(reason: CoterieError): Promise<void> {
    this.halt(reason);
    await this.machine.close();
    await this.log.close();
  }
}

function openMachine(store: Store, { ports, limits, featureLevel, hashEvery }: ReplicaParts): MvccStateMachine {
  const { clock, turns } = ports;
  const often = hashEvery === undefined ? {} : { hashEvery };
  try {
    return new MvccStateMachine({ store, clock, scheduler: turns, limits, featureLevel, ...often });
  } catch (error) {
    return asDamage(error);
  }
}

function asDamage(error: unknown): never {
  if (error instanceof CoterieError && error.code === 'ERR_CORRUPT') throw new DamagedStore(error);
  throw error;
}

/**
 * A store goes with a log only where the log holds the entry that the store stands at.
 *
 * @throws CoterieError ERR_CORRUPT
 */
export function checkFit(
  log: Pick<LogToResume, 'start' | 'lastIndex' | 'termAt'>,
  { appliedIndex, appliedTerm }: { readonly appliedIndex: number; readonly appliedTerm: number },
): void {
  const term = log.termAt(appliedIndex);
  if (term === appliedTerm || appliedIndex === 0) return;
  const stands = `the store is at entry ${appliedIndex} of term ${appliedTerm}`;
  const holds = `the log holds entries ${log.start.index + 1} to ${log.lastIndex}, and its term for that entry is ${term ?? 'none'}`;
  throw new CoterieError('ERR_CORRUPT', { message: `${stands}; ${holds}` });
}
