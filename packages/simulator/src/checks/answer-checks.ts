import type { ConfState, Message } from '@coterie/raft';
import type { ExpectedLog } from './expected-log.js';
import type { LogChecks } from './log-checks.js';
import { isQuorum } from './quorums.js';

type Point = Pick<Message & { readonly type: 'vote' }, 'lastIndex' | 'lastTerm'>;
type ReadAnswer = Message & { readonly type: 'readIndex' | 'readIndexResponse' };

interface ReadRequest {
  /** The highest commit index of any member when it was sent. */
  readonly committed: number;
  readonly term: number;
  /** The newest position that its leader had sent. */
  readonly position: number;
  readonly confChanges: number;
}

/** The most requests that are remembered. Responses to older ones are not checked. */
const keptMax = 10_000;

/** Checks read indexes and rejected votes against the cluster's state at the time of the request. */
export class AnswerChecks {
  readonly #log: LogChecks;
  readonly #leases: boolean;
  readonly #report: (problem: string) => void;
  readonly #reads = new Map<string, ReadRequest>();
  /** By member and term: the highest position that it has sent as the leader, or that the leader got back from it. */
  readonly #positions = new Map<string, number>();
  readonly #candidates = new Map<string, Point>();
  #confChanges = 0;

  /** @param leases whether members may reject a vote because of a lease promise */
  constructor(log: LogChecks, leases: boolean, report: (problem: string) => void) {
    this.#log = log;
    this.#leases = leases;
    this.#report = report;
  }

  /** @param conf the sender's applied configuration */
  send(expectedLog: ExpectedLog, message: Message, conf: ConfState | undefined): void {
    const { type, term, from, to } = message;
    if (type === 'readIndex') {
      const position = this.#positions.get(`${to}/${term}`) ?? 0;
      const request = { committed: this.#log.committedIndex, term, position, confChanges: this.#confChanges };
      keep(this.#reads, `${from}/${message.context}`, request);
    } else if (type === 'heartbeat') this.#notePosition(message);
    else if (type === 'vote') keep(this.#candidates, `${from}/${term}`, message);
    else if (type === 'readIndexResponse') this.#checkRead(expectedLog, message, conf);
    else if (type === 'voteResponse' && message.reject) this.#checkRefusal(expectedLog, to, term);
  }

  /** A message has reached its recipient. */
  receive(message: Message): void {
    if (message.type === 'heartbeatResponse') this.#notePosition(message);
  }

  /** A member has applied a membership change. */
  confChanged(): void {
    this.#confChanges++;
  }

  #notePosition({ from, term, context }: Message & { readonly context: number }): void {
    const key = `${from}/${term}`;
    if (context > (this.#positions.get(key) ?? 0)) this.#positions.set(key, context);
  }

  /**
   * A read's index must cover everything committed before its request (thesis §6.4), which is more than clients had
   * seen. An answer without proof is rarely stale, so the proof is checked too: the index is of the leader's term, and
   * a quorum has confirmed that term since the request.
   */
  #checkRead(expectedLog: ExpectedLog, answer: ReadAnswer, conf: ConfState | undefined): void {
    const { from, to, term, context, index } = answer;
    const request = this.#reads.get(`${to}/${context}`);
    this.#reads.delete(`${to}/${context}`);
    if (index === undefined || request === undefined) return;
    const report = (fault: string): void => this.#report(`read index: ${expectedLog.name} answers ${index} ${fault}`);
    if (index < request.committed) report(`to a read that was asked for when ${request.committed} was committed`);
    if ((expectedLog.staged.termAt(index) ?? term) !== term) report(`without a commit in term ${term}`);
    // The answer may have been decided in the previous configuration.
    if (conf === undefined || request.confChanges !== this.#confChanges) return;
    const sameTerm = request.term === term;
    const before = sameTerm ? request.position : 0;
    const confirmed = (id: number): boolean =>
      id === from || (id === to && sameTerm) || (this.#positions.get(`${id}/${term}`) ?? 0) > before;
    if (!isQuorum(conf, confirmed)) report(`to member ${to} before a quorum has confirmed term ${term}`);
  }

  /**
   * Members, including learners, must grant a vote unless they have a reason not to: the candidate may need it (etcd PR
   * #10998). Only the member knows whether it has seen the term's leader, so terms with a leader are not checked.
   */
  #checkRefusal(expectedLog: ExpectedLog, candidate: number, term: number): void {
    const { hard, staged } = expectedLog;
    const asked = this.#candidates.get(`${candidate}/${term}`);
    if (asked === undefined || this.#leases || hard.term !== term || hard.vote !== 0 || this.#log.hasLeader(term))
      return;
    const lastTerm = staged.termAt(staged.lastIndex) ?? 0;
    if (asked.lastTerm < lastTerm || (asked.lastTerm === lastTerm && asked.lastIndex < staged.lastIndex)) return;
    this.#report(`vote refused: ${expectedLog.name} has no reason to refuse ${candidate} its vote in term ${term}`);
  }
}

function keep<T>(map: Map<string, T>, key: string, value: T): void {
  if (map.size >= keptMax) map.clear();
  map.set(key, value);
}
