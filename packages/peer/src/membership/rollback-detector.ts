import { CoterieError } from '@coterie/errors';
import type { CoreStatus, NodeId, RaftNode } from '@coterie/raft';
import { isRolledBack } from '../network/ack-tracker.js';
import { senderOf, type ControlMessage, type ControlMessageOf, type LogSample } from '../network/control-message.js';
import type { MemberTransport } from '../network/member-transport.js';
import type { PeerProblems } from '../network/peer-problems.js';
import { isSame, type LogSamples } from './log-samples.js';
import { type MemberContext } from './member-context.js';
import { hasOtherLeader } from './other-history.js';

/** The dependencies of a {@link RollbackDetector}. */
export interface RollbackHost extends MemberContext {
  readonly transport: Pick<MemberTransport, 'acks' | 'floor' | 'held' | 'unchecked' | 'sendControl'>;
  readonly problems: Pick<PeerProblems, 'list' | 'report' | 'faultOf'>;
  readonly node: Pick<RaftNode, 'status' | 'durable' | 'termAt'>;
  readonly samples: LogSamples;
  /** Whether this member started as the only voter. Its disk may then hold writes that no other member has. */
  readonly startedAlone: boolean;
  /** This member's disk has lost acknowledged data, so it must give up its id. */
  rolledBack(error: CoterieError): void;
}

type LogReport = ControlMessageOf<'standing'>;

/** Unanswered requests and unchanged announcements are repeated at this interval, in heartbeats. */
const againTicks = 10;
/** An unreachable peer may be starting too. It is awaited for this fraction of an election timeout. */
const absentAfter = 0.25;
/** Missing committed entries are reported after this many election timeouts without a leader. */
const missedAfter = 5;

/**
 * Detects rolled-back disks, such as a machine restored from a snapshot or a copied volume.
 *
 * A starting member ignores Raft messages until each other member has reported what it knows of this disk or is
 * unreachable, or until an election timeout has passed. It thus sends no vote or acknowledgement that could contradict
 * an earlier one. If its disk holds less than it acknowledged, it is treated as wiped, unless it has started as the
 * only voter.
 *
 * A sole voter leads at once, even from an old copy of its disk. Its term could then depose the leader that its former
 * learners have now. So it sends a learner no Raft message until that learner has reported, however long that takes.
 *
 * Members that have restarted since no longer know what was acknowledged to them. `VoteFloor` then protects every entry
 * that a reachable member knows to be committed. Entries that only absent members have are checked when those return.
 * Committed entries are identical everywhere, so a member whose entries differ stops.
 */
export class RollbackDetector {
  readonly #host: RollbackHost;
  /** The links to members of this cluster, with which `standing` messages are exchanged. */
  readonly #capable = new Set<NodeId>();
  readonly #answered = new Set<NodeId>();
  readonly #begunMs: number;
  /** Matches answers to this process's requests. */
  readonly #nonce: number;
  #ticks = 0;
  #announced = '';
  /** The name of the member that reported the newest committed entry. */
  #commitSource = '';
  #ledMs: number;

  constructor(host: RollbackHost) {
    this.#host = host;
    this.#begunMs = this.#ledMs = host.now();
    this.#nonce = 1 + host.random.nextInt(2 ** 31);
    host.transport.unchecked = new Set(host.startedAlone ? host.directory.others.map(({ id }) => id) : []);
  }

  /** Whether the startup check is still waiting for answers. */
  get comparing(): boolean {
    return this.#host.transport.held;
  }

  /** Called on every heartbeat. */
  tick(status: CoreStatus, ask: (link: NodeId) => void): void {
    const { transport, directory } = this.#host;
    transport.acks.observeProgress(status);
    const again = this.#ticks++ % againTicks === 0;
    for (const { id, quiet } of directory.others) {
      const isDue = again || transport.held || transport.unchecked.has(id);
      if (isDue && !quiet && !this.#answered.has(id)) ask(id);
    }
    this.#releaseIfDone();
    if (status.role === 'leader') this.#announce(status, again);
    if (status.leader !== 0) this.#ledMs = this.#host.now();
    else if (again) this.#reportMissingEntries(status);
  }

  /** Handles a control message whose sender the transport has verified. */
  onControl(link: NodeId, message: ControlMessage): void {
    const { identity } = this.#host;
    if (message.type === 'hashes' || message.type === 'rebuild') return;
    const capable = message.state === 'member' && message.uid === identity.uid;
    if (message.type === 'standing') {
      if (capable) this.#onLogReport(link, message);
      return;
    }
    if (capable) this.#capable.add(link);
    else this.#capable.delete(link);
    if (message.type !== 'iam' || this.#answered.has(link)) return;
    if (this.#capable.has(link)) this.#send(link, this.#host.node.status(), { asks: this.#nonce });
    // The sender knows nothing about this disk.
    else this.#hasAnswered(link);
  }

  #hasAnswered(link: NodeId): void {
    this.#answered.add(link);
    this.#host.transport.unchecked.delete(link);
    this.#releaseIfDone();
  }

  /** Resumes Raft traffic once no further answer is expected. */
  #releaseIfDone(): void {
    const { transport, directory, problems, electionTimeoutMs } = this.#host;
    if (!transport.held) return;
    const elapsedMs = this.#host.now() - this.#begunMs;
    const absent = elapsedMs < absentAfter * electionTimeoutMs ? [] : problems.list().map(({ name }) => name);
    const isAbsent = (id: NodeId, name: string): boolean =>
      absent.includes(name) || (elapsedMs >= absentAfter * electionTimeoutMs && problems.faultOf(id) !== undefined);
    const known = directory.others.every(
      ({ id, name, quiet }) => quiet || this.#answered.has(id) || isAbsent(id, name),
    );
    if (known || elapsedMs >= electionTimeoutMs) transport.held = false;
  }

  /** The leader's disk counts toward quorums too, but it sends no acknowledgements, so it announces its position. */
  #announce(status: CoreStatus, again: boolean): void {
    const { term, index } = this.#host.node.durable;
    const position = `${term} ${index} ${status.commit}`;
    if (position === this.#announced && !again) return;
    this.#announced = position;
    const { directory } = this.#host;
    for (const links of [this.#capable, this.#answered])
      for (const link of links) if (directory.nameOfLink(link) === undefined) links.delete(link);
    for (const link of this.#capable) this.#send(link, status, { about: directory.memberOfLink(link) });
  }

  #send(link: NodeId, status: CoreStatus, fields: LogReportFields): void {
    const { asks = 0, answers = 0, about, committed = this.#host.samples.inMemory(status.commit) } = fields;
    const { transport, directory, identity, node } = this.#host;

    const { term = 0, index = 0, vote = 0 } = about === undefined ? {} : (transport.acks.of(about) ?? {});
    const { durable } = node;
    const message: LogReport = {
      ...senderOf(identity, directory.names),
      type: 'standing',
      asks,
      answers,
      memberId: status.id,
      term: status.term,
      lastIndex: status.lastIndex,
      leads: status.role === 'leader',
      durable: [durable.term, durable.index],
      commit: [node.termAt(status.commit) ?? 0, status.commit],
      ...(committed === undefined ? {} : { committed }),
      ...(about === undefined ? {} : { recalls: [about, term, index, vote] }),
    };
    transport.sendControl(link, message);
  }

  #onLogReport(link: NodeId, message: LogReport): void {
    const { transport, node, identity, samples } = this.#host;
    const status = node.status();
    const { recalls } = message;
    if (recalls !== undefined && recalls[0] === identity.memberId) {
      const [, term, index, vote] = recalls;
      if (isRolledBack(status, { term, index, vote })) {
        this.#onRolledBack(
          `it ends at term ${status.term}, entry ${status.lastIndex}, but '${message.name}' saw it at term ${term}, entry ${index}`,
        );
        return;
      }
    }
    if (message.asks !== 0) transport.acks.observeProgress(status);
    const index = Math.min(message.committed?.[0] ?? Infinity, status.commit);
    if (!samples.isOnDiskAlone(index)) {
      this.#compare(link, message, samples.inMemory(index));
      return;
    }
    // The requester waits at most an election timeout, so this part of the answer must not wait for a disk read.
    if (message.asks !== 0) this.#send(link, status, { about: message.memberId });
    samples.read(index, (own) => this.#compare(link, message, own));
  }

  #onRolledBack(evidence: string): void {
    const host = this.#host;
    const cause = `the data directory of this peer is older than what it has acknowledged: ${evidence}. Was a snapshot or a copy restored?`;
    const outcome = host.startedAlone
      ? 'It has run as the only voter, so it may hold writes that no other member has. Nothing was discarded'
      : 'It is treated as empty, and the peer rejoins as a new member';
    const message = `${cause} ${outcome} (docs/operations/recovery.md)`;
    const error = new CoterieError('ERR_CORRUPT', { message, retryable: !host.startedAlone });
    host.transport.held = false;
    if (host.startedAlone) host.diverged(error);
    else host.rolledBack(error);
  }

  /** @param own the last entry that both know as committed */
  #compare(link: NodeId, message: LogReport, own: LogSample | undefined): void {
    const status = this.#host.node.status();
    const why = this.#difference(message, status, own);
    // Of two leaders, this member believes its own. The other is deposed, or is an old copy of a sole voter.
    const isRival = message.leads && hasOtherLeader(status, message.memberId);
    if (why === undefined && !isRival) this.#learn(message);
    if (message.asks !== 0)
      this.#send(link, status, { answers: message.asks, about: message.memberId, committed: own });
    if (why !== undefined) this.#onDifference(message.name, why, message.leads && !isRival);
    else if (message.answers === this.#nonce) this.#hasAnswered(link);
  }

  #learn({ name, memberId, term, leads, durable, commit }: LogReport): void {
    const { acks, floor, held } = this.#host.transport;
    // A follower's log can be truncated within a term. A leader's cannot.
    acks.note(memberId, durable[0], leads ? durable[1] : 0);
    if (held) floor.reached(term);
    if (floor.committed({ term: commit[0], index: commit[1] })) this.#commitSource = name;
  }

  /** Committed entries are identical on all members, and are in every later leader's log (Raft §5.4). */
  #difference(message: LogReport, status: CoreStatus, own: LogSample | undefined): string | undefined {
    const { name, term, leads, lastIndex, committed, answers } = message;
    // Only for an answer received while Raft traffic is held: nothing was committed here since it was sent.
    const fresh = answers === this.#nonce && this.#host.transport.held;
    if (fresh && leads && term >= status.term && status.commit > lastIndex)
      return `'${name}' leads with a log up to entry ${lastIndex}, and up to ${status.commit} is committed here`;
    if (own === undefined || own[0] !== committed?.[0] || isSame(own, committed)) return undefined;
    return `entry ${own[0]} is committed both here and at '${name}', but differs`;
  }

  #onDifference(name: string, why: string, leads: boolean): void {
    const message =
      `${why}: a member's disk was rolled back, and a majority continued without entries that it had acknowledged. ` +
      'Nothing was discarded; an operator must choose which history to keep (docs/operations/recovery.md)';
    const error = new CoterieError('ERR_CORRUPT', { message, retryable: false });
    if (this.#host.transport.held || leads) this.#host.diverged(error);
    else this.#host.problems.report({ name, reason: 'rolled-back' }, error);
  }

  /** Reports that no reachable member can be elected, because the members with the committed entries are down. */
  #reportMissingEntries({ lastIndex, conf }: CoreStatus): void {
    const { node, transport, directory, problems, electionTimeoutMs } = this.#host;
    if (this.#host.now() - this.#ledMs < missedAfter * electionTimeoutMs) return;
    // Without a majority there is no leader in any case.
    const voters = directory.members.filter(({ id }) => conf.voters.includes(id));
    const troubled = problems.list().filter((problem) => voters.some(({ name }) => name === problem.name));
    if (2 * troubled.length >= (voters.length || directory.names.length)) return;
    if (!transport.floor.isAbove({ term: node.termAt(lastIndex) ?? 0, index: lastIndex })) return;
    const message =
      `it knows of committed entries after ${lastIndex}, where this peer's log ends, and no member that has them can ` +
      'be elected. Bring it back; if its disk is lost, restart the others (docs/operations/recovery.md)';
    problems.report(
      { name: this.#commitSource, reason: 'rolled-back' },
      new CoterieError('ERR_NO_LEADER', { message }),
    );
  }
}

interface LogReportFields {
  /** The nonce of the request that this message makes or answers. 0: none. */
  readonly asks?: number;
  readonly answers?: number;
  /** The member whose acknowledged state is reported. */
  readonly about?: NodeId | undefined;
  /** The entry to compare. Default: the last one that is committed here. */
  readonly committed?: LogSample | undefined;
}
