import type { CoterieError } from '@coterie/errors';
import { Maintenance, whyNoSpace } from '@coterie/mvcc/parts';
import type { NodeId, RaftEvent, RaftNotice, SnapshotMeta, SnapshotSink, TransportCaller } from '@coterie/raft';
import type { Retirement } from '../autopilot/retirement.js';
import type { Identity } from '../data-dir/identity.js';
import { IntegrityMonitor } from '../integrity/integrity-monitor.js';
import type { FeatureLevelTracker } from '../membership/feature-level-tracker.js';
import type { MemberChanges } from '../membership/member-changes.js';
import type { ControlMessage } from '../network/control-message.js';
import { defaultScrubOptions } from '../options/peer-limits.js';
import { catchingUp, catchUpWarning } from '../replica/catching-up.js';
import { closedError } from '../replica/peer-errors.js';
import { Replica } from '../replica/replica.js';
import { memberProtocols, type MemberProtocols } from './member-protocols.js';
import type { StageHost } from './stage-host.js';

/** The tick interval of the integrity checks. */
const integrityMs = 1000;

/** The additional transitions out of the running stage. */
export interface RunningHost extends StageHost {
  /** The member's state is damaged, or differs from the majority's. */
  damaged(member: Running, error: CoterieError): void;
  /** The member's disk has lost acknowledged data, or belongs to a previous id of its name. */
  rolledBack(member: Running, error: CoterieError): void;
}

/** The parts of a running member. */
interface Member extends MemberProtocols {
  readonly replica: Replica;
  readonly integrity: IntegrityMonitor;
  readonly timers: readonly unknown[];
}

/** The stage in which a member serves. It connects the replica to membership and the integrity checks. */
export class Running {
  readonly name = 'running';
  readonly refusal = undefined;
  readonly identity: Identity;
  readonly #host: RunningHost;
  #member: Member | undefined;
  /** A failure of the node from before the member began. */
  #earlyFailure: RaftEvent | undefined;
  #interruptOpen = (): void => undefined;

  constructor(host: RunningHost, identity: Identity) {
    this.#host = host;
    this.identity = identity;
  }

  /** Undefined until the data is open. */
  get replica(): Replica | undefined {
    return this.#member?.replica;
  }

  get levels(): FeatureLevelTracker | undefined {
    return this.#member?.membership.levels;
  }

  get changes(): MemberChanges | undefined {
    return this.#member?.changes;
  }

  get retirement(): Retirement | undefined {
    return this.#member?.retirement;
  }

  /** Why writes are refused while reads are served. */
  get divergence(): CoterieError | undefined {
    return this.#member?.integrity.divergence ?? this.#member?.membership.refusal;
  }

  get scrubRounds(): number {
    return this.#member?.integrity.scrubRounds ?? 0;
  }

  /**
   * Opens the replica and starts participating.
   * @returns the replica, or undefined if this stage has ended meanwhile
   * @throws the errors of {@link Replica.open}
   */
  async open(): Promise<Replica | undefined> {
    const host = this.#host;
    const { parts, transport } = host;
    const interrupted = new Promise<void>((resolve) => (this.#interruptOpen = resolve));
    const replica = await Replica.open({
      ...parts,
      transport,
      identity: this.identity,
      hashEvery: parts.integrity?.hashEvery,
      traces: transport.traces,
      whyPaused: () => this.divergence,
      holdsWrites: () => this.#member?.membership.holdsWrites() === true,
      unreadable: (index, error) =>
        parts.logger.warn({ error: error.message, index }, 'a part of the log cannot be read back'),
      observer: (event) => {
        if (host.isCurrent(this)) this.#onEvent(event);
      },
      notices: (notice) => {
        if (host.isCurrent(this)) this.#onNotice(notice);
      },
    });
    // Neither calls nor other members reach the replica yet, so none of them sees an expired key.
    await Promise.race([replica.endOverdueLeases(), interrupted]);
    if (!host.isCurrent(this)) {
      await replica.close(closedError());
      return undefined;
    }
    try {
      this.#begin(replica);
    } catch (error) {
      await replica.close(closedError());
      throw error;
    }
    if (this.#earlyFailure !== undefined) this.#onEvent(this.#earlyFailure);
    return host.isCurrent(this) ? replica : undefined;
  }

  /** @throws CoterieError ERR_CORRUPT for an unreadable member record */
  #begin(replica: Replica): void {
    const host = this.#host;
    const { parts, view } = host;
    const { cluster } = replica.node;
    if (replica.machine.cluster() !== undefined && cluster !== undefined)
      view.directory.apply(cluster.members, cluster.conf);
    const maintenance = new Maintenance(replica, parts.history, parts.logger, parts.memory);
    const integrity = this.#integrityOf(replica);
    const every = (ms: number, work: () => void): unknown =>
      parts.ports.clock.setInterval(() => host.runIfCurrent(this, work), ms);
    this.#member = {
      replica,
      integrity,
      ...memberProtocols(host, this, replica, maintenance, (error) => host.rolledBack(this, error)),
      timers: [
        every(parts.options.heartbeatMs, () => this.#onHeartbeat()),
        ...maintenance.duties.map(({ everyMs, run }) => every(everyMs, run)),
        every(integrityMs, () => integrity.tick()),
      ],
    };
    // Otherwise the status would show an old level to the calls that have waited for the new one.
    replica.onLevel(() => host.runIfCurrent(this, () => host.changed()));
    // An address book may have arrived during the open.
    if (this.#member.changes.stopIfFromBeforeGrowth()) return;
    if (replica.node.isLeader) this.#member.membership.elected();
  }

  onControl(link: NodeId, message: ControlMessage): void {
    this.#member?.membership.onControl(link, message);
    this.#member?.retirement?.onControl(link, message);
    this.#member?.integrity.onControl(message);
  }

  /** Undefined until the data is open. */
  onRequest(caller: TransportCaller, message: ControlMessage): ControlMessage | undefined {
    return this.#member?.membership.onRequest(message, caller, this.#host.reconnector.trusts(caller, message));
  }

  onSnapshot(from: NodeId, meta: SnapshotMeta): Promise<SnapshotSink> | undefined {
    return this.#host.transport.held ? undefined : this.replica?.node.receiveSnapshot(from, meta);
  }

  leave(): void {
    this.#interruptOpen();
    for (const timer of this.#member?.timers ?? []) this.#host.parts.ports.clock.clearInterval(timer);
    this.#member?.integrity.close();
  }

  #onNotice(notice: RaftNotice): void {
    const { view, parts } = this.#host;
    parts.notices?.(notice);
    if (notice.type !== 'catchUp') return;
    const [fields, message] = catchUpWarning(notice, view.directory.members);
    parts.logger.warn({ ...fields, peer: parts.name }, message);
  }

  #onEvent(event: RaftEvent): void {
    const host = this.#host;
    const { view, parts } = host;
    if (event.type === 'failed') {
      if (this.#member === undefined) {
        // The next stage takes over the replica and the members' addresses, so it waits for the end of the open.
        this.#earlyFailure = event;
        this.#interruptOpen();
        return;
      }
      const { damage } = this.#member.replica.machine;
      // The stage changes before the observer is notified.
      if (damage === undefined) host.failed(this, event.error);
      else host.damaged(this, damage);
    }
    parts.observer?.(event);
    if (event.type === 'conf') this.#onConf();
    else if (event.type === 'role') {
      view.hadLeader ||= event.leader !== 0;
      this.replica?.proposer.leaderChanged();
      if (this.replica?.node.isLeader === true) this.#member?.membership.elected();
      host.changed();
    }
  }

  #onConf(): void {
    const cluster = this.replica?.node.cluster;
    if (cluster === undefined) return;
    this.#host.view.directory.apply(cluster.members, cluster.conf);
    this.#host.changed();
  }

  #onHeartbeat(): void {
    const { replica, membership } = this.#member!;
    const { view } = this.#host;
    membership.tick();
    if (!this.#host.isCurrent(this)) return;
    const { node } = replica;
    const status = this.#host.status();
    const moved =
      status.commitIndex !== node.commitIndex ||
      status.appliedIndex !== node.appliedIndex ||
      // Neither index moves while a snapshot is received.
      status.catchingUp?.entries !== catchingUp(node).catchingUp?.entries;
    const viewChanged = view.changed(node.status());
    const refusalChanged =
      status.noSpace?.message !== whyNoSpace(replica)?.message || status.doubt?.message !== this.divergence?.message;
    if (moved || viewChanged || refusalChanged) this.#host.changed();
  }

  #integrityOf(replica: Replica): IntegrityMonitor {
    const host = this.#host;
    const { parts, transport } = host;
    return new IntegrityMonitor(
      {
        replica,
        directory: host.view.directory,
        transport,
        clock: parts.ports.clock,
        transferMs: parts.options.snapshotTransferMs,
        logger: parts.logger,
        differs: (error) => host.damaged(this, error),
        changed: () => host.changed(),
      },
      parts.integrity ?? { scrub: defaultScrubOptions },
    );
  }
}
