import type { AppendBatch, ConfState, Message } from '@coterie/raft';
import type { ExpectedLog, StagedBatch } from './expected-log.js';
import { LogImage } from './log-image.js';
import { isQuorum } from './quorums.js';

interface EntryVersion {
  readonly term: number;
  readonly hash: number;
  readonly termBefore: number | undefined;
}

/**
 * Checks Raft's safety properties (Raft §5, figure 3) on every batch and message, against everything that any member
 * has written and what the simulator knows to be synced.
 *
 * Each check compares only what is new, so its cost is proportional to the change.
 */
export class LogChecks {
  readonly #report: (problem: string) => void;
  /** By index: every entry ever written there, one per term. */
  readonly #versions: EntryVersion[][] = [];
  /** The committed log, as the first member to commit each entry had it, and the term of each commit. */
  readonly #committed = new LogImage();
  readonly #commitTerms: number[] = [];
  readonly #leaders = new Map<number, number>();
  readonly #members = new Map<number, ExpectedLog>();
  readonly #disks = new Map<string, ExpectedLog>();

  constructor(report: (problem: string) => void) {
    this.#report = report;
  }

  get committedIndex(): number {
    return this.#committed.lastIndex;
  }

  /** The term of a committed entry, or 0 if it is not known to be committed. */
  committedTerm(index: number): number {
    return this.#committed.termAt(index) ?? 0;
  }

  /** Whether any log, including a dead member's, has a membership change after `index`. */
  hasChangeAfter(index: number): boolean {
    return [...this.#members.values()].some(({ confs }) => (confs.at(-1) ?? 0) > index);
  }

  /** Whether any member has sent a leader's message in this term. */
  hasLeader(term: number): boolean {
    return this.#leaders.has(term);
  }

  /**
   * Records a member's id, which must never be reused in its cluster. A new disk under an old id is a member that has
   * forgotten its votes and acknowledgements.
   */
  knows(expectedLog: ExpectedLog, cluster: number | undefined): void {
    if (expectedLog.id === 0) return;
    this.#members.set(expectedLog.id, expectedLog);
    const owner = `${cluster}/${expectedLog.id}`;
    const known = this.#disks.get(owner);
    this.#disks.set(owner, expectedLog);
    if (known !== undefined && known !== expectedLog)
      this.#report(
        `identity: ${expectedLog.name} takes the id ${expectedLog.id} with another disk than ${known.name} had under it`,
      );
  }

  /**
   * Checks a batch that a member submits to its log.
   *
   * @param conf the member's active configuration; undefined during the bootstrap
   * @param atMs by the member's clock
   */
  append(expectedLog: ExpectedLog, batch: AppendBatch, conf: ConfState | undefined, atMs: number): StagedBatch {
    const before = expectedLog.hard;
    this.#checkHardState(expectedLog, batch);
    this.#checkSnapshot(expectedLog, batch);
    this.#checkEntries(expectedLog, batch);
    const staged = expectedLog.stage(batch, atMs);
    this.#match(expectedLog, staged);
    if (batch.snapshot === undefined || batch.snapshot.index < expectedLog.hard.commit) {
      this.#commit(expectedLog, before.commit, expectedLog.hard.commit, conf);
    }
    return staged;
  }

  /**
   * A new leader must have all entries committed in earlier terms (leader completeness), and a quorum of synced votes.
   */
  leads(expectedLog: ExpectedLog, term: number, conf: ConfState): void {
    const { staged } = expectedLog;
    let index = this.#committed.lastIndex;
    while (index > 0 && (this.#commitTerms[index] ?? 0) >= term) index--;
    if (index > staged.startIndex && staged.termAt(index) !== this.#committed.termAt(index)) {
      this.#report(
        `leader completeness: ${expectedLog.name} leads term ${term} without entry ${index} of term ` +
          `${this.#committed.termAt(index)}, which is committed`,
      );
    }
    if (!isQuorum(conf, (id) => this.#members.get(id)?.votes.get(term) === expectedLog.id)) {
      this.#report(`votes synced: ${expectedLog.name} leads term ${term} and no quorum has synced a vote for it`);
    }
  }

  /** No campaign with a committed but unapplied membership change: quorums two changes apart need not intersect. */
  campaigns(expectedLog: ExpectedLog, term: number, applied: number): void {
    const unapplied = expectedLog.confs.find((index) => index > applied);
    if (unapplied !== undefined && unapplied <= expectedLog.hard.commit) {
      this.#report(
        `campaign: ${expectedLog.name} campaigns in term ${term}; the change at entry ${unapplied} is committed, not applied`,
      );
    }
  }

  /** A member's claims about its disk must survive any later crash. */
  send(expectedLog: ExpectedLog, message: Message): void {
    const { type, term, to } = message;
    if (type === 'append' || type === 'heartbeat') {
      const leader = this.#leaders.get(term);
      if (leader === undefined) this.#leaders.set(term, message.from);
      else if (leader !== message.from) {
        this.#report(`election safety: members ${leader} and ${message.from} both speak as leaders of term ${term}`);
      }
    } else if (type === 'voteResponse') {
      const { synced } = expectedLog;
      if (message.reject || synced.term > term || (synced.term === term && synced.vote === to)) return;
      this.#report(`promise synced: ${expectedLog.name} votes for ${to} in term ${term} before that is on its disk`);
    } else if (type === 'appendResponse' && !message.reject) {
      // An acknowledgement for an earlier term is harmless. A leader that overwrites the entry was elected without it
      // by a quorum, and this member would not have acknowledged it after voting.
      if (term < expectedLog.hard.term || message.index <= expectedLog.stableIndex) return;
      this.#report(
        `promise synced: ${expectedLog.name} acknowledges entry ${message.index}, its disk is certain of ${expectedLog.stableIndex}`,
      );
    }
  }

  #checkHardState(expectedLog: ExpectedLog, { hardState }: AppendBatch): void {
    if (hardState === undefined) return;
    const { term, vote, commit } = expectedLog.hard;
    if (hardState.term < term) this.#report(`term: ${expectedLog.name} goes back from ${term} to ${hardState.term}`);
    if (hardState.commit < commit)
      this.#report(`commit: ${expectedLog.name} goes back from ${commit} to ${hardState.commit}`);
    if (hardState.term === term && vote !== 0 && hardState.vote !== vote) {
      this.#report(`vote: ${expectedLog.name} has voted for ${vote} and now for ${hardState.vote} in term ${term}`);
    }
  }

  #checkSnapshot(expectedLog: ExpectedLog, { snapshot }: AppendBatch): void {
    if (snapshot === undefined) return;
    if (this.#committed.termAt(snapshot.index) === snapshot.term) return;
    this.#report(
      `snapshot: ${expectedLog.name} takes one of entry ${snapshot.index} in term ${snapshot.term}, ` +
        `committed there is term ${this.#committed.termAt(snapshot.index)}`,
    );
  }

  #checkEntries(expectedLog: ExpectedLog, { entries, snapshot, hardState }: AppendBatch): void {
    const first = entries[0];
    if (first === undefined) return;
    const last = snapshot?.index ?? expectedLog.staged.lastIndex;
    if (first.index > last + 1) this.#report(`log: ${expectedLog.name} leaves a gap from ${last} to ${first.index}`);
    if (first.index <= expectedLog.hard.commit)
      this.#report(`log: ${expectedLog.name} overwrites ${first.index}, ${expectedLog.hard.commit} is committed there`);
    const { leads } = expectedLog;
    if (leads === 0) return;
    if (first.index <= last)
      this.#report(`leader append-only: ${expectedLog.name} overwrites ${first.index} in ${leads}`);
    const commit = hardState?.commit ?? expectedLog.hard.commit;
    const changes = entries.filter(({ kind }) => kind === 'conf').map(({ index }) => index);
    const open = [...expectedLog.confs, ...changes].filter((index) => index > commit);
    if (changes.length > 0 && open.length > 1) {
      this.#report(
        `one change at a time: ${expectedLog.name} has proposed those at ${open.join(' and ')}, committed ${commit}`,
      );
    }
  }

  /** Log matching: an index and term determine the entry and its predecessor, and by induction all earlier entries. */
  #match(expectedLog: ExpectedLog, { first, terms, hashes }: StagedBatch): void {
    let before = expectedLog.staged.termAt(first - 1);
    for (let i = 0; i < terms.length; i++) {
      const index = first + i;
      const term = terms[i]!;
      const hash = hashes[i]!;
      const versions = (this.#versions[index] ??= []);
      const known = versions.find((version) => version.term === term);
      if (known === undefined) versions.push({ term, hash, termBefore: before });
      else if (known.hash !== hash || known.termBefore !== before) {
        this.#report(
          `log matching: ${expectedLog.name} holds another entry ${index} of term ${term} than was written before`,
        );
      }
      if (before !== undefined && term < before) this.#report(`log: the term of ${expectedLog.name} falls at ${index}`);
      before = term;
    }
  }

  #commit(expectedLog: ExpectedLog, from: number, to: number, conf: ConfState | undefined): void {
    const { staged } = expectedLog;
    const committed = this.#committed;
    if (to > staged.lastIndex)
      this.#report(`commit: ${expectedLog.name} commits ${to}, its log ends at ${staged.lastIndex}`);
    const known = Math.min(to, committed.lastIndex);
    for (let index = Math.max(from, staged.startIndex) + 1; index <= known; index++) {
      if (staged.termAt(index) === committed.termAt(index) && staged.hashAt(index) === committed.hashAt(index))
        continue;
      this.#report(
        `state machine safety: ${expectedLog.name} commits entry ${index} of term ${staged.termAt(index)}, ` +
          `another of term ${committed.termAt(index)} is committed there`,
      );
      return;
    }
    // Raft §5.4.2: an entry of an earlier term commits with a later one of the leader's term, never by counting.
    if (expectedLog.leads !== 0 && to > from && staged.termAt(to) !== expectedLog.leads) {
      this.#report(
        `commit rule: ${expectedLog.name}, leader of term ${expectedLog.leads}, commits entry ${to} of term ${staged.termAt(to)}`,
      );
    }
    if (to <= committed.lastIndex) return;
    if (conf !== undefined) this.#checkCommitted(expectedLog, to, conf);
    for (let index = committed.lastIndex + 1; index <= to; index++) {
      const term = staged.termAt(index);
      if (term === undefined) break;
      committed.put(index, term, staged.hashAt(index) ?? 0);
      this.#commitTerms[index] = expectedLog.hard.term;
    }
  }

  /** Checks the first commit of an index. */
  #checkCommitted(expectedLog: ExpectedLog, index: number, conf: ConfState): void {
    const term = expectedLog.staged.termAt(index)!;
    const holds = (id: number): boolean => this.#members.get(id)?.hasSynced(index, term) === true;
    if (isQuorum(conf, holds)) return;
    const who = conf.voters.concat(conf.votersOutgoing).filter(holds);
    this.#report(
      `quorum synced: ${expectedLog.name} commits ${index}; of ${conf.voters.join()}/${conf.votersOutgoing.join()} ` +
        `only ${who.join() || 'nobody'} has it on its disk`,
    );
  }
}
