import { encodeConfChange } from '../../src/core/conf-change.js';
import { defaultCoreConfig } from '../../src/core/config.js';
import type { RaftCore } from '../../src/core/core.js';
import { emptyConf } from '../../src/core/membership.js';
import type { ConfState, Entry, Message, NodeId } from '../../src/core/messages.js';
import type { CoreConfig, CoreInit, ReadState } from '../../src/core/ready.js';
import { ClusterMember, type MemberListener, type SnapshotMessage } from './cluster-member.js';
import { SeededRandom } from '../../src/testing/seeded-random.js';

export interface ClusterOptions {
  readonly seed: number;
  readonly voters: number;
  /** Members beyond the first voters, who may be added later. */
  readonly spares: number;
  readonly memberships: boolean;
  /**
   * Leaders may remove and demote themselves. Where changes take effect when applied, that can strand the others: those
   * who stay may not know that the change is committed, and those who know are not asked (etcd #10563). So hand over
   * first; here: check safety only.
   */
  readonly removeLeaders?: boolean;
  readonly config?: Partial<CoreConfig>;
  readonly createCore?: (init: CoreInit) => RaftCore;
  /** False for a run with inputs under which Raft promises nothing. */
  readonly checked?: boolean;
}

const inflightMax = 400;
const text = new TextEncoder();

/**
 * A cluster in which everything that can happen at any time happens at random: messages are lost, doubled and overtake
 * each other, disks finish late, processes die and come back with what was durable. After every step the invariants of
 * Raft are checked.
 */
export class RandomCluster implements MemberListener {
  readonly random: SeededRandom;
  readonly members = new Map<NodeId, ClusterMember>();
  private network: (Message | SnapshotMessage)[] = [];
  private readonly leaders = new Map<number, NodeId>();
  /** What was committed first at each index, anywhere. */
  private readonly committed: Entry[] = [{ index: 1, term: 1, kind: 'empty', data: new Uint8Array(0) }];
  /** The term in which each of them was committed. */
  private readonly commitTerms: number[] = [1];
  private readonly reads = new Map<string, number>();
  private proposals = 0;
  private tokens = 0;
  answeredReads = 0;
  fetchedPages = 0;
  /** A member that receives nothing. */
  deaf: NodeId = 0;
  /** A member whose snapshots the test delivers and reports itself. */
  servedByHand: NodeId = 0;

  constructor(private readonly options: ClusterOptions) {
    this.random = new SeededRandom(options.seed);
    const voters = Array.from({ length: options.voters }, (_, i) => i + 1);
    const config: CoreConfig = { ...defaultCoreConfig, electionTicks: 5, maxInflightMessages: 4, ...options.config };
    for (let id = 1; id <= options.voters + options.spares; id++) {
      const conf: ConfState = id <= options.voters ? { ...emptyConf, voters } : emptyConf;
      this.members.set(id, new ClusterMember(id, config, this.random, conf, this, options.createCore));
    }
  }

  get commitIndex(): number {
    return this.committed.length;
  }

  get termsLed(): number {
    return this.leaders.size;
  }

  sent(messages: readonly Message[]): void {
    this.network.push(...messages);
  }

  snapshotWanted(from: NodeId, to: NodeId): void {
    if (to === this.servedByHand) return;
    const member = this.member(from);
    this.network.push({ from, to, state: member.snapshot() });
  }

  applied(id: NodeId, entry: Entry): void {
    const known = this.committed[entry.index - 1];
    this.check(known?.term === entry.term && known.data === entry.data, `member ${id} applies another ${entry.index}`);
  }

  answered(id: NodeId, read: ReadState): void {
    const key = `${id}/${read.token}`;
    const committedBefore = this.reads.get(key);
    if (committedBefore === undefined) throw new Error(`read ${key} was not asked, or was answered twice`);
    this.reads.delete(key);
    if (read.index === undefined) return;
    this.answeredReads++;
    this.check(read.index >= committedBefore, `read ${key} is stale`);
  }

  /** One thing happens, anywhere. */
  step(): void {
    const member = this.random.pick([...this.members.values()]);
    const dice = this.random.next();
    if (dice < 0.55) this.deliver(0.05, 0.03, true);
    else if (dice < 0.67) member.core.tick();
    else if (dice < 0.82) member.finishWrites(1 + this.random.nextInt(3));
    else if (dice < 0.84 && member.hasFetches) this.fetch(member, this.random.nextInt(6));
    else if (dice < 0.9) member.applyNext(1 + this.random.nextInt(4));
    else if (dice < 0.96) this.propose(member);
    else if (dice < 0.985) this.disturb(member);
    else if (dice < 0.995) member.takeCheckpoint();
    else this.crash(member);
    this.settle(member);
  }

  /** No faults: time passes evenly and everything arrives, until the cluster has come to rest for a while. */
  calm(rounds: number, exchanges = 50): void {
    for (let round = 0; round < rounds; round++) {
      for (const member of this.members.values()) {
        member.core.tick();
        this.settle(member);
      }
      for (let i = 0; i < exchanges; i++) {
        for (const member of this.members.values()) {
          member.finishWrites(100);
          this.settle(member);
          member.applyNext(100);
          this.settle(member);
          while (member.hasFetches) {
            this.fetch(member, 10);
            this.settle(member);
          }
        }
        for (let left = this.network.length; left > 0; left--) this.deliver(0, 0, false);
      }
    }
  }

  leader(): ClusterMember | undefined {
    let best: ClusterMember | undefined;
    for (const member of this.members.values()) {
      if (member.core.isLeader && (best === undefined || member.core.term > best.core.term)) best = member;
    }
    return best;
  }

  proposeOn(member: ClusterMember): number | undefined {
    const result = member.core.propose([text.encode(`p${++this.proposals}`)]);
    this.settle(member);
    return result.ok ? result.index : undefined;
  }

  readOn(member: ClusterMember): void {
    const token = ++this.tokens;
    this.reads.set(`${member.id}/${token}`, this.committed.length);
    member.core.readIndex(token);
  }

  /** Log matching: where two logs have the same term, they are the same up to there. */
  checkLogs(): void {
    const cores = [...this.members.values()].map((member) => member.core);
    for (const a of cores) {
      for (const b of cores) {
        let equal = false;
        for (let index = Math.min(a.lastIndex, b.lastIndex); index > 0; index--) {
          const termA = a.termAt(index);
          const termB = b.termAt(index);
          if (termA === undefined || termB === undefined) break;
          this.check(!equal || termA === termB, `logs of ${a.id} and ${b.id} differ at ${index}`);
          equal ||= termA === termB;
        }
      }
    }
  }

  private check(holds: boolean, broken: string): void {
    if (!holds && this.options.checked !== false) throw new Error(`seed ${this.options.seed}: ${broken}`);
  }

  private member(id: NodeId): ClusterMember {
    return this.members.get(id) as ClusterMember;
  }

  private propose(member: ClusterMember): void {
    if (this.random.chance(0.7)) {
      member.core.propose([text.encode(`p${++this.proposals}`)]);
    } else if (this.random.chance(0.6)) {
      this.readOn(member);
    } else if (this.options.memberships) {
      const steps = Array.from({ length: this.random.nextInt(4) }, () => ({
        op: this.random.pick(['addVoter', 'addVoter', 'addLearner', 'remove'] as const),
        id: 1 + this.random.nextInt(this.members.size),
      })).filter((step) => step.op === 'addVoter' || step.id !== member.id || this.options.removeLeaders === true);
      const transition = this.random.pick(['auto', 'auto', 'implicit', 'explicit'] as const);
      member.core.proposeConfChange(encodeConfChange({ transition, steps }, new Uint8Array(0)));
    }
  }

  private disturb(member: ClusterMember): void {
    const other = 1 + this.random.nextInt(this.members.size);
    const dice = this.random.nextInt(8);
    if (dice === 0) member.core.campaign();
    else if (dice < 3) member.core.transferLeadership(other);
    else if (dice < 5) member.core.reportUnreachable(other);
    else if (dice === 5) member.core.forgetLeader();
    else if (dice === 6) member.core.stepDown();
    else this.lose((message) => message.to === other);
  }

  private fetch(member: ClusterMember, count: number): void {
    this.fetchedPages++;
    member.finishFetch(count);
  }

  private crash(member: ClusterMember): void {
    for (const key of [...this.reads.keys()]) if (key.startsWith(`${member.id}/`)) this.reads.delete(key);
    member.crash(this.random.nextInt(3));
  }

  private deliver(loss: number, doubles: number, anyOrder: boolean): void {
    if (this.network.length === 0) return;
    if (this.network.length > inflightMax) {
      const surplus = new Set(this.network.slice(0, this.network.length - inflightMax));
      this.lose((message) => surplus.has(message));
    }
    // Mostly in order: with every message out of order hardly anything would ever happen.
    const at = anyOrder && this.random.chance(0.3) ? this.random.nextInt(this.network.length) : 0;
    const [message] = this.network.splice(at, 1) as [Message | SnapshotMessage];
    const lost = this.random.chance(loss) || message.to === this.deaf;
    if (!lost && this.random.chance(doubles)) this.network.push(message);
    const to = this.member(message.to);
    if ('state' in message) {
      if (!lost) to.receiveSnapshot(message.state, message.from);
      this.member(message.from).core.reportSnapshot(message.to, !lost);
      this.settle(this.member(message.from));
    } else if (!lost) {
      to.core.step(message);
    }
    this.settle(to);
  }

  /** The network loses messages without a word; the loss of a snapshot transfer is always noticed. */
  private lose(lost: (message: Message | SnapshotMessage) => boolean): void {
    const gone = this.network.filter(lost);
    this.network = this.network.filter((message) => !lost(message));
    for (const message of gone) {
      if ('state' in message) this.member(message.from).core.reportSnapshot(message.to, false);
    }
  }

  /** Checks the member's new state, and then handles its effects. */
  private settle(member: ClusterMember): void {
    const { core } = member;
    if (core.isLeader) {
      const other = this.leaders.get(core.term);
      this.check(other === undefined || other === core.id, `${other} and ${core.id} lead in term ${core.term}`);
      if (other === undefined) this.checkCompleteness(member);
      this.leaders.set(core.term, core.id);
    }
    this.noteCommitted(member);
    member.drain();
  }

  /**
   * Leader completeness (Raft, Figure 3): a new leader's log holds everything that was committed up to its term. Late
   * votes may elect it when a later term has already committed more.
   */
  private checkCompleteness({ core }: ClusterMember): void {
    for (const entry of this.committed) {
      if (entry.index < core.firstIndex || this.commitTerms[entry.index - 1]! > core.term) continue;
      this.check(
        core.termAt(entry.index) === entry.term,
        `leader ${core.id} of term ${core.term} lacks ${entry.index}`,
      );
    }
  }

  private noteCommitted({ core }: ClusterMember): void {
    for (let index = this.committed.length + 1; index <= core.commit; index++) {
      const entry = core['state'].log.entryAt(index);
      if (entry === undefined) throw new Error(`seed ${this.options.seed}: nobody saw ${index} committed`);
      this.committed.push(entry);
      this.commitTerms.push(core.term);
      this.checkDurable(core.conf, entry);
    }
    for (let index = core.commit; index >= core.firstIndex && index > core.commit - 10; index--) {
      const known = this.committed[index - 1]?.term;
      this.check(core.termAt(index) === known, `member ${core.id} commits another ${index}`);
    }
  }

  /** What is committed is on the disks of a quorum, and not only in memory. */
  private checkDurable(conf: ConfState, entry: Entry): void {
    for (const half of [conf.voters, conf.votersOutgoing]) {
      const holders = half.filter((id) => this.member(id).holds(entry.index, entry.term)).length;
      this.check(half.length === 0 || holders > half.length >> 1, `${entry.index} is committed and not durable`);
    }
  }
}
