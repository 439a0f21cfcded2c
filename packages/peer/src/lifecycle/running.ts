import type { CoterieError } from '@coterie/errors';
import { Upkeep, whyNoSpace } from '@coterie/mvcc';
import type { NodeId, RaftEvent, SnapshotMeta, SnapshotSink } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import { Integrity } from '../integrity/integrity-monitor.js';
import { defaultScrubOptions } from '../integrity/scrub-scheduler.js';
import { Admission } from '../membership/membership-manager.js';
import { LogSamples } from '../membership/log-samples.js';
import { Recall } from '../membership/rollback-detector.js';
import { Replica } from '../replica/replica.js';
import { catchingUp } from './status.js';
import type { StageHost } from './stage-host.js';
import { closedError } from '../replica/peer-errors.js';
import { supportedLevel } from './peer-parts.js';

/** How often the integrity of the state is looked after. */
const integrityMs = 1000;

/** What may come after a member's run, besides a stop. */
export interface RunningHost extends StageHost {
  /** Its state is damaged, or unlike that of a majority. */
  damaged(member: Running, error: CoterieError): void;
  /** Its disk lacks what it has promised, or is of an id that its name had before. */
  forgotten(member: Running, error: CoterieError): void;
}

/** What a member consists of once its data is open. */
interface Member {
  readonly replica: Replica;
  readonly admission: Admission;
  readonly integrity: Integrity;
  readonly timers: readonly unknown[];
}

/** A member that takes part: its replica, and what members say to each other beside raft. */
export class Running {
  readonly name = 'running';
  readonly refusing = undefined;
  readonly identity: Identity;
  readonly #host: RunningHost;
  #member: Member | undefined;

  constructor(host: RunningHost, identity: Identity) {
    this.#host = host;
    this.identity = identity;
  }

  /** Undefined until the data is open. */
  get replica(): Replica | undefined {
    return this.#member?.replica;
  }

  /** This member's side of enrolment: it knows who holds the feature level. */
  get admission(): Admission | undefined {
    return this.#member?.admission;
  }

  /** Why nothing is written, although reads are served. */
  get doubt(): CoterieError | undefined {
    return this.#member?.integrity.doubt;
  }

  get scrubRounds(): number {
    return this.#member?.integrity.scrubRounds ?? 0;
  }

  /**
   * Opens the data and takes part from then on.
   * @returns the replica; undefined where the peer was stopped meanwhile
   * @throws what {@link Replica.open} throws
   */
  async open(): Promise<Replica | undefined> {
    const host = this.#host;
    const { parts, transport } = host;
    const replica = await Replica.open({
      ...parts,
      ...{ transport, identity: this.identity, hashEvery: parts.integrity?.hashEvery },
      whyPaused: () => this.doubt,
      unreadable: (index, error) =>
        parts.logger.warn({ error: error.message, index }, 'a part of the log cannot be read back'),
      observer: (event) => {
        if (host.lasts(this)) this.#onEvent(event);
      },
    });
    if (!host.lasts(this)) {
      await replica.close(closedError());
      return undefined;
    }
    try {
      this.#begin(replica);
    } catch (error) {
      await replica.close(closedError());
      throw error;
    }
    return replica;
  }

  /** @throws CoterieError ERR_CORRUPT for a record of a member that cannot be read */
  #begin(replica: Replica): void {
    const host = this.#host;
    const { parts, around } = host;
    const { cluster } = replica.node;
    if (replica.machine.cluster() !== undefined && cluster !== undefined) around.directory.apply(cluster.members);
    const upkeep = new Upkeep(replica, parts.history, parts.logger);
    const integrity = this.#integrityOf(replica);
    const every = (ms: number, work: () => void): unknown =>
      parts.ports.clock.setInterval(() => host.during(this, work), ms);
    this.#member = {
      ...{ replica, integrity, admission: this.#admissionOf(replica, upkeep) },
      timers: [
        every(parts.options.heartbeatMs, () => this.#onHeartbeat()),
        ...upkeep.duties.map(({ everyMs, run }) => every(everyMs, run)),
        every(integrityMs, () => integrity.tick()),
      ],
    };
    if (replica.node.isLeader) this.#member.admission.elected();
  }

  onControl(link: NodeId, bytes: Uint8Array): void {
    this.#member?.admission.onControl(link, bytes);
    this.#member?.integrity.onControl(link, bytes);
  }

  onSnapshot(from: NodeId, meta: SnapshotMeta): Promise<SnapshotSink> | undefined {
    return this.#host.transport.held ? undefined : this.replica?.node.receiveSnapshot(from, meta);
  }

  leave(): void {
    for (const timer of this.#member?.timers ?? []) this.#host.parts.ports.clock.clearInterval(timer);
    this.#member?.integrity.close();
  }

  #onEvent(event: RaftEvent): void {
    const host = this.#host;
    const { around, parts } = host;
    if (event.type === 'failed') {
      const damage = this.replica?.machine.damage;
      // Known to be rebuilding before anybody hears of it.
      if (damage === undefined) host.failed(this, event.error);
      else host.damaged(this, damage);
    }
    parts.observer?.(event);
    if (event.type === 'conf') this.#onConf();
    else if (event.type === 'role') {
      around.led ||= event.leader !== 0;
      this.replica?.proposer.leaderChanged();
      if (this.replica?.node.isLeader === true) this.#member?.admission.elected();
      host.changed();
    }
  }

  #onConf(): void {
    const cluster = this.replica?.node.cluster;
    if (cluster === undefined) return;
    this.#host.around.directory.apply(cluster.members);
    this.#host.changed();
  }

  #onHeartbeat(): void {
    const { replica, admission } = this.#member!;
    const { around } = this.#host;
    admission.tick();
    const { node } = replica;
    const status = this.#host.status();
    const moved =
      status.commitIndex !== node.commitIndex ||
      status.appliedIndex !== node.appliedIndex ||
      // Neither of them moves while a snapshot comes.
      status.catchingUp?.entries !== catchingUp(node).catchingUp?.entries;
    const looksOther = around.changed(replica);
    if (moved || looksOther || status.noSpace?.message !== whyNoSpace(replica)?.message) this.#host.changed();
  }

  #admissionOf({ node, log, identity, machine }: Replica, upkeep: Upkeep): Admission {
    const host = this.#host;
    const { parts, transport } = host;
    const { directory, problems } = host.around;
    const { clock, random } = parts.ports;
    const known = { directory, identity, now: () => clock.now(), supportedLevel: supportedLevel(parts) };
    const forgotten = (error: CoterieError): void => host.forgotten(this, error);
    return new Admission({
      ...{ ...known, url: parts.url, removed: () => host.removed(this), replaced: forgotten },
      status: () => node.status(),
      change: (change, records) => node.changeMembership(change, records),
      send: (link, bytes) => transport.sendControl(link, bytes),
      problem: (error, objection) => problems.object(objection, error),
      recall: new Recall({
        ...{ ...known, transport, problems, node, random, electionTimeoutMs: parts.options.electionTimeoutMs },
        ...{ forgotten, divided: (error) => host.failed(this, error) },
        samples: new LogSamples(node, log, (work) => host.during(this, work)),
      }),
      featureLevel: () => machine.featureLevel,
      raiseLevel: (level, members) => upkeep.raiseLevel(level, members),
    });
  }

  #integrityOf(replica: Replica): Integrity {
    const host = this.#host;
    const { parts, transport } = host;
    return new Integrity(
      {
        ...{ replica, identity: this.identity, directory: host.around.directory, transport, clock: parts.ports.clock },
        ...{ transferMs: parts.options.snapshotTransferMs, logger: parts.logger },
        send: (link, bytes) => transport.sendControl(link, bytes),
        differs: (error) => host.damaged(this, error),
        changed: () => host.changed(),
      },
      parts.integrity ?? { scrub: defaultScrubOptions },
    );
  }
}
