import type { Message, NodeOptions, RaftEvent, RaftNotice, Transport } from '@coterie/raft';
import type { Identity, MemberLog } from '@coterie/peer/parts';
import type { SimMember } from '../sim-member.js';
import type { SimMachine } from '../sim-storage.js';
import { through } from '../through.js';
import { AnswerChecks } from './answer-checks.js';
import { ConfChecks } from './conf-checks.js';
import { ExpectedLog } from './expected-log.js';
import { LeaderChecks, LeaseChecks } from './leader-checks.js';
import { LogChecks } from './log-checks.js';
import { LogTimeChecks } from './log-time-checks.js';
import { StallChecks, StoreStallChecks } from './stall-checks.js';
import { watchedLog } from './watched-log.js';

const batchEvents = { appended: 1, synced: 2 };

/**
 * Checks the invariants at every step, across all members and restarts.
 *
 * A state machine's hash chain covers the index, term and effects of every applied entry. Two members with the same
 * hash at an index have therefore applied the same log, by replay or by snapshot. Everything else is observed at the
 * log and network ports: see {@link LogChecks}.
 */
export class SafetyChecks {
  readonly #leaders = new Map<number, string>();
  readonly #chains = new Map<number, { readonly chain: number; readonly member: string }>();
  readonly #terms = new Map<SimMember, number>();
  readonly #applied = new Map<SimMember, number>();
  readonly #expectedLogs = new Map<SimMachine, { readonly incarnation: number; readonly expectedLog: ExpectedLog }>();
  readonly #log: LogChecks;
  readonly #confs: ConfChecks;
  readonly #answers: AnswerChecks;
  readonly #stalls: StallChecks;
  readonly #storeStalls: StoreStallChecks;
  readonly #leading: LeaderChecks;
  readonly #leases: LeaseChecks;
  readonly #logTime: LogTimeChecks;
  readonly #report: (problem: string) => void;
  readonly #happened: (index: number, term: number, what: number) => void;
  leaderChanges = 0;
  appliedIndex = 0;

  /** @param happened called with a batch's last entry when it is submitted to a log, and again when it is synced */
  constructor(
    options: NodeOptions,
    report: (problem: string) => void,
    happened: (index: number, term: number, what: number) => void,
  ) {
    this.#report = report;
    this.#happened = happened;
    this.#log = new LogChecks(report);
    this.#confs = new ConfChecks(report);
    this.#answers = new AnswerChecks(this.#log, options.leaseReads, report);
    this.#stalls = new StallChecks(options.electionTimeoutMs, report);
    this.#storeStalls = new StoreStallChecks(options, report);
    this.#leading = new LeaderChecks(options.heartbeatMs, report);
    this.#leases = new LeaseChecks(report);
    this.#logTime = new LogTimeChecks(report);
  }

  onEvent(member: SimMember, event: RaftEvent | RaftNotice): void {
    this.#leases.acts(member);
    if (event.type === 'role') this.#onRole(member, event);
    else if (event.type === 'applied') this.#onApplied(member, event.index);
    else if (event.type === 'hint' && event.action === 'logTime') this.#logTime.adopts(member);
    else if (event.type === 'conf') {
      this.#confs.inForce(member.name, event.index, event.conf);
      this.#answers.confChanged();
    }
  }

  /** Wraps the log that a process opens. */
  watchLog(member: SimMember, log: MemberLog, identity: Identity): MemberLog {
    const expectedLog = this.#expectedLogOf(member);
    expectedLog.id = identity.memberId ?? 0;
    this.#log.knows(expectedLog, identity.uid);
    return watchedLog(log, {
      loaded: (loaded) => {
        const wrong = member.dead ? undefined : expectedLog.load(loaded);
        if (wrong !== undefined) this.#report(`log on disk: ${member.name}: ${wrong}`);
      },
      appended: (batch) => {
        if (member.dead) return () => undefined;
        this.#logTime.appended(member, expectedLog, batch);
        const { conf } = member.engine.replica?.node.cluster ?? {};
        const staged = this.#log.append(expectedLog, batch, conf, member.process.now);
        const { index, term } = batch.entries.at(-1) ?? { index: 0, term: expectedLog.hard.term };
        this.#happened(index, term, batchEvents.appended);
        return () => {
          if (member.dead) return;
          this.#happened(index, term, batchEvents.synced);
          expectedLog.durable(staged);
        };
      },
    });
  }

  /** Whether any log has a membership change after `index`. */
  hasChangeAfter(index: number): boolean {
    return this.#log.hasChangeAfter(index);
  }

  /** The log of a directory that never became a member's was erased. */
  logErased(member: SimMember): void {
    if (!member.dead) this.#expectedLogOf(member).erase();
  }

  /** A process continues as a new member, without log or state. */
  restartedAsNewMember(member: SimMember): void {
    this.#applied.delete(member);
    this.#terms.delete(member);
  }

  /** A stopped machine's disks were rolled back. */
  rolledBack(member: SimMember): void {
    this.#expectedLogOf(member).rolledBack = true;
  }

  /** A process has rebuilt its state, possibly at an earlier entry. */
  rebuilt(member: SimMember): void {
    this.#applied.delete(member);
  }

  /** Wraps the transport of a process. */
  watchTransport(member: SimMember, transport: Transport): Transport {
    return through(transport, {
      start: (handler) =>
        transport.start(
          through(handler, {
            onMessages: (from, messages) => {
              for (const message of messages) this.#answers.receive(message);
              handler.onMessages(from, messages);
            },
          }),
        ),
      send: (to, messages) => {
        if (!member.dead) for (const message of messages) this.#onSend(member, message);
        transport.send(to, messages);
      },
    });
  }

  #onSend(member: SimMember, message: Message): void {
    const expectedLog = this.#expectedLogOf(member);
    this.#leases.acts(member);
    this.#log.send(expectedLog, message);
    this.#answers.send(expectedLog, message, member.engine.replica?.node.cluster.conf);
    this.#stalls.send(expectedLog, message, member.process.now);
    this.#storeStalls.send(member, message);
    this.#leading.send(member, message);
  }

  /** A durable checkpoint must not be ahead of the part of the member's log that survives a crash. */
  checkpointed(member: SimMember, index: number): void {
    const { stableIndex } = this.#expectedLogOf(member);
    if (member.dead || index <= stableIndex) return;
    this.#report(`checkpoint: ${member.name} has one of entry ${index}, its log is certain of ${stableIndex}`);
  }

  /** A wiped disk counts as a new member. */
  #expectedLogOf({ name, machine }: SimMember): ExpectedLog {
    const known = this.#expectedLogs.get(machine);
    if (known?.incarnation === machine.incarnation) return known.expectedLog;
    const expectedLog = new ExpectedLog(name);
    this.#expectedLogs.set(machine, { incarnation: machine.incarnation, expectedLog });
    return expectedLog;
  }

  #onRole(member: SimMember, event: RaftEvent & { type: 'role' }): void {
    const expectedLog = this.#expectedLogOf(member);
    expectedLog.leads = event.role === 'leader' ? event.term : 0;
    const who = `${member.name}#${member.machine.incarnation}`;
    // Only within one process: a crash may lose an unsynced term, in which nothing was promised yet.
    const before = this.#terms.get(member) ?? 0;
    if (event.term < before) this.#report(`term: ${member.name} goes back from ${before} to ${event.term}`);
    this.#terms.set(member, event.term);
    const node = member.engine.replica?.node;
    this.#logTime.follows(member, event.term, event.leader);
    if (event.role === 'preCandidate' || event.role === 'candidate')
      this.#log.campaigns(expectedLog, event.term, node?.appliedIndex ?? Infinity);
    if (event.role !== 'leader') return;
    this.#leases.leads(member, event.term);
    this.#logTime.leads(member, event.term);
    const leader = this.#leaders.get(event.term);
    if (leader === undefined) {
      this.#leaders.set(event.term, who);
      this.leaderChanges++;
    } else if (leader !== who)
      this.#report(`election safety: term ${event.term} has two leaders, ${leader} and ${who}`);
    this.#leading.begins(member, event.term);
    if (node !== undefined) this.#log.leads(expectedLog, event.term, node.cluster.conf);
  }

  #onApplied(member: SimMember, index: number): void {
    const hash = member.engine.replica?.machine.stateHash();
    if (hash === undefined || hash.index !== index) return;
    const last = this.#applied.get(member) ?? 0;
    if (index <= last) this.#report(`apply order: ${member.name} applied entry ${index} after ${last}`);
    if (index > this.#log.committedIndex)
      this.#report(`apply order: ${member.name} applied entry ${index}, committed is ${this.#log.committedIndex}`);
    this.#applied.set(member, index);
    this.appliedIndex = Math.max(this.appliedIndex, index);
    this.#logTime.applied(member, index, this.#log.committedTerm(index));
    const known = this.#chains.get(index);
    if (known === undefined) this.#chains.set(index, { chain: hash.chain, member: member.name });
    else if (known.chain !== hash.chain) {
      this.#report(
        `states differ: at entry ${index} ${member.name} has ${hash.chain}, ${known.member} had ${known.chain}`,
      );
    }
  }
}
