import { CoterieError, hasCode } from '@coterie/errors';
import { directoryError, type DataDirPorts } from '@coterie/mvcc/parts';
import {
  encodeConfChange,
  RaftNode,
  type Entry,
  type LoadedLog,
  type NodeParts,
  type CommittedEntry,
  type SnapshotMeta,
  type SnapshotSink,
} from '@coterie/raft';
import { describeLag, lacksDescriptor } from '@coterie/system';
import type { Logger } from '@coterie/transport-ws';
import { storageError, Wal } from '@coterie/wal';
import { promisify, types } from 'node:util';
import type { ReplicatedStateMachine, StateMachineOptions, StateMachineStatus } from './api.js';
import { ApplyTimer } from './apply-timer.js';
import { Calls, tagBytes } from './calls.js';
import { bytesOf, durableMachine } from './durable-machine.js';
import { Roster } from './roster.js';

type Parts = Pick<NodeParts, 'clock' | 'turns' | 'wall' | 'random' | 'transport' | 'options'> & { logger: Logger };

/** Assembles a member from its ports, and takes it from bootstrap to close. */
export class Member<Result> implements ReplicatedStateMachine<Result> {
  readonly #options: StateMachineOptions<Result>;
  readonly #parts: Parts;
  readonly #calls: Calls;
  readonly #stop = new AbortController();
  /** Run in reverse order at the end. */
  readonly #releases: (() => unknown)[] = [];
  /** The peers whose last answer is known to be current, and those that are being asked. */
  readonly #current = new Set<string | undefined>();
  readonly #asking = new Set<string>();
  readonly #problems = new Map<string, string>();
  #roster!: Roster;
  #node: RaftNode | undefined;
  /** Set while the member waits for the agreement on the founders. */
  #bootstrap: (() => void) | undefined;
  /** Whether a read has passed since the leader changed or its link broke. Commands wait for it, or might be lost. */
  #link: 'unknown' | 'probing' | 'up' = 'unknown';
  #closing: Promise<void> | undefined;

  private constructor(options: StateMachineOptions<Result>, parts: Parts) {
    this.#options = options;
    this.#parts = parts;
    this.#calls = new Calls(parts);
  }

  static async open<R>(options: StateMachineOptions<R>, disk: DataDirPorts, parts: Parts): Promise<Member<R>> {
    const member = new Member(options, parts);
    try {
      const start = await member.#load(disk);
      await member.#listen();
      // Nothing is awaited after this, so the caller has its handle before the node's first event calls `apply`.
      start();
      return member;
    } catch (error) {
      await member.close();
      throw directoryError(disk.dir, error);
    }
  }

  async propose(command: Uint8Array | string): Promise<Result> {
    return this.#call(bytesOf('command', command)) as Promise<Result>;
  }

  async read(): Promise<void> {
    await this.#call(undefined);
  }

  status(): StateMachineStatus {
    const { leader = 0, appliedIndex = 0, cluster } = this.#node ?? {};
    const reason = this.#stop.signal.reason as CoterieError | undefined;
    const error = reason?.code === 'ERR_CLOSED' ? undefined : reason;
    const votes = cluster?.conf.voters.includes(this.#roster.own.id) && cluster.conf.votersOutgoing.length === 0;
    const running = this.#link === 'up' && leader !== 0 ? 'ready' : 'no-quorum';
    const state = reason ? (error ? 'failed' : 'closed') : votes ? running : 'starting';
    return { state, leader: this.#roster.nameOf(leader), appliedIndex, problems: [...this.#problems.values()], error };
  }

  close(): Promise<void> {
    this.#stop.abort(new CoterieError('ERR_CLOSED', { message: 'the state machine is closed' }));
    this.#send();
    this.#node?.stop();
    return (this.#closing ??= this.#release());
  }

  async #release(): Promise<void> {
    // A broken disk must not keep the port or the lock.
    for (const release of this.#releases.reverse()) await Promise.allSettled([Promise.resolve().then(release)]);
  }

  #fail(cause: unknown): void {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort(storageError('the member stopped itself', cause));
    this.#parts.logger.error({ warning: 'STOPPED', error: cause }, 'the state machine has stopped');
    void this.close();
  }

  /** Restores the last snapshot. @returns a function that starts the node, or its bootstrap */
  async #load(disk: DataDirPorts): Promise<() => void> {
    disk.files.mkdir(disk.dir);
    const lock = await disk.lock?.take(disk.dir);
    this.#releases.push(() => lock?.release());
    disk.guard?.watch(disk.dir);
    // A killed process may have renamed a file without making the name durable.
    disk.files.syncDirectory(disk.dir);
    this.#roster = new Roster(this.#options, disk, this.#parts.random);
    const { id, names, bootstrapped = false } = this.#roster.own;
    const place = { ...disk, dir: `${disk.dir}/wal`, fs: disk.files, runner: disk.newRunner() };
    const storage = Wal.open({ ...place, metadata: Buffer.from(String(id)), create: !bootstrapped });
    this.#releases.push(() => storage.close());
    const log = { ...storage.load() };
    const timer = new ApplyTimer(this.#parts.clock, this.#parts.logger, this.#parts.options.electionTimeoutMs);
    const apply = (bytes: Buffer, entry: CommittedEntry): void => timer.run(entry, () => this.#apply(bytes));
    const ports = durableMachine({ ...this.#options, apply }, disk, log.start.index);
    this.#releases.push(() => ports.machine.close());
    const observer: NodeParts['observer'] = (event) => {
      if (event.type === 'failed') this.#fail(event.error);
      // An answer from before a replacement must not undo it.
      if (event.type === 'conf') this.#current.clear();
      if (event.type === 'role' && this.#link === 'up') this.#link = 'unknown';
    };
    // A leader drops the commands that overflow its queue, and none is sent again. So each member gets a full share.
    const options = { ...this.#parts.options, queueBytes: this.#parts.options.queueBytes * names.length };
    const run = (loaded: LoadedLog): void => {
      this.#node = new RaftNode({ ...this.#parts, options, id, loaded, storage, ...ports, observer });
      log.entries = [];
    };
    const bootstrap = (): void => void this.#found(storage, log, run).catch((error: unknown) => this.#fail(error));
    return bootstrapped ? () => run(log) : () => (this.#bootstrap = bootstrap);
  }

  /** Writes the first entries, unless an earlier process has. They are equal on all members, and so committed. */
  async #found(storage: Wal, log: LoadedLog, run: (loaded: LoadedLog) => void): Promise<void> {
    this.#bootstrap = undefined;
    const entries = this.#roster.own.founders!.map((id, at): Entry => {
      const data = encodeConfChange({ transition: 'auto', steps: [{ op: 'addVoter', id }] }, Buffer.of());
      return { term: 1, index: at + 1, kind: 'conf', data };
    });
    const batch = { seq: 0, entries, hardState: { term: 1, vote: 0, commit: entries.length }, mustSync: true };
    if (log.entries.length === 0) await promisify(storage.append.bind(storage))(batch);
    this.#stop.signal.throwIfAborted();
    this.#roster.record({ bootstrapped: true });
    run(log.entries.length === 0 ? { ...log, ...batch } : log);
  }

  async #listen(): Promise<void> {
    const { transport, clock, options } = this.#parts;
    const { name, cluster } = this.#options;
    this.#releases.push(() => transport.close());
    await transport.start({
      self: { id: this.#roster.own.id, name, address: cluster.peers[name]! },
      clusterId: cluster.id,
      electionTimeoutMs: options.electionTimeoutMs,
      onMessages: (_from, messages) => this.#node?.receive(messages),
      onBytes: (_from, bytes) => this.#node?.receiveForwarded(bytes),
      onArriving: (from) => this.#node?.arriving(from),
      onSnapshot: (from, meta) => this.#receiveSnapshot(from, meta),
      onUnreachable: (id, reason) => {
        this.#current.delete(this.#roster.nameOf(id));
        if (id === this.#node?.leader && this.#link === 'up') this.#link = 'unknown';
        this.#node?.unreachable(id, reason);
      },
      // Only answers from listed addresses are believed, so a second process of some name cannot evict the first.
      onRequest: (caller, id) => {
        if (Number(Buffer.from(id)) !== this.#roster.heard.get(caller.name)?.id) this.#current.delete(caller.name);
        return Buffer.from(JSON.stringify(this.#roster.own));
      },
    });
    this.#stop.signal.throwIfAborted();
    const timer = clock.setInterval(() => this.#tick(), options.heartbeatMs);
    this.#releases.push(() => clock.clearInterval(timer));
  }

  /** The leader repeats a broken transfer. A member that cannot keep the snapshot stops, as it does for its own. */
  async #receiveSnapshot(from: number, meta: SnapshotMeta): Promise<SnapshotSink> {
    if (this.#node === undefined) throw new Error('not running');
    const refused = (error: unknown): never => {
      if (hasCode(error, 'ERR_TOO_LARGE') || (hasCode(error, 'ERR_STORAGE') && !lacksDescriptor(error)))
        this.#fail(error);
      throw error;
    };
    const sink = await this.#node.receiveSnapshot(from, meta).catch(refused);
    return { ...sink, commit: () => sink.commit().catch(refused) };
  }

  #tick(): void {
    if (this.#stop.signal.aborted) return;
    const { name: self, cluster, requestTimeoutMs = 10_000 } = this.#options;
    try {
      if (this.#bootstrap && this.#roster.agree()) this.#bootstrap();
      for (const [name, address] of Object.entries(cluster.peers))
        if (name !== self && !this.#current.has(name) && !this.#asking.has(name)) void this.#ask(name, address);
      if (this.#node?.isLeader) this.#replaceLost(this.#node);
      const behind = this.#node?.lag() ?? 0;
      const causes = [...this.status().problems, ...(behind > 0 ? [describeLag(self, behind)] : [])];
      this.#calls.sweep(requestTimeoutMs, this.#node?.termAt(this.#node.appliedIndex) ?? 0, causes);
      this.#send();
    } catch (error) {
      this.#fail(error);
    }
  }

  async #ask(name: string, address: string): Promise<void> {
    const { transport } = this.#parts;
    this.#asking.add(name);
    try {
      const id = Buffer.from(String(this.#roster.own.id));
      this.#roster.hear(name, await transport.request!({ name, address }, id, { signal: this.#stop.signal }));
      const running = this.#roster.peers.filter((peer) => peer.bootstrapped);
      transport.setPeers(running);
      if (!running.some((peer) => peer.name === name)) throw new Error('it has not bootstrapped with this member');
      this.#current.add(name);
      this.#problems.delete(name);
    } catch (error) {
      this.#problems.set(name, `${name} at ${address}: ${(error as Error).message}`);
    }
    this.#asking.delete(name);
  }

  /**
   * Swaps a name's voter for the directory that runs at its address, by joint consensus (thesis §4.3). That needs a
   * majority of the old voters, which shares a surviving member with every majority that the lost one was part of. A
   * refused change is proposed again at the next tick.
   */
  #replaceLost(node: RaftNode): void {
    for (const { id, name } of this.#roster.peers) {
      const lost = node.cluster.conf.voters.find((voter) => this.#roster.nameOf(voter) === name) ?? id;
      if (lost === id || !this.#current.has(name)) continue;
      const remove = { op: 'remove', id: lost } as const;
      node.changeMembership({ transition: 'implicit', steps: [remove, { op: 'addVoter', id }] }, []);
    }
  }

  #call(command: Uint8Array | undefined): Promise<unknown> {
    const result = this.#calls.add(command);
    this.#send();
    return result;
  }

  #send(): void {
    if (this.#stop.signal.aborted) this.#calls.failAll(this.#stop.signal.reason as CoterieError);
    else if (this.#link === 'up') this.#calls.send(this.#node!);
    else if (this.#link === 'unknown' && this.#node) {
      this.#link = 'probing';
      this.#node.read({ cancelled: false, settle: (error) => (this.#link = error ? 'unknown' : 'up') });
    }
  }

  /** A throw is a result like any other. Stopping instead would stop every member, again at each restart. */
  #apply(bytes: Buffer): void {
    const call = this.#calls.pending.get(bytes.toString('hex', 0, tagBytes));
    try {
      const result = this.#options.apply(bytes.subarray(tagBytes));
      // Only the proposer has a caller that handles a rejection.
      if (types.isPromise(result)) result.catch(() => undefined);
      call?.settle(undefined, result);
    } catch (cause) {
      const message = 'apply threw for a command';
      this.#parts.logger.warn({ warning: 'HANDLER', error: cause }, message);
      call?.settle(
        new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'command', cause, outcome: 'applied' }),
      );
    }
  }
}
