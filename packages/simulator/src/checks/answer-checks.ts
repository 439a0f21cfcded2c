import type { Message } from '@coterie/raft';
import type { ExpectedLog } from './expected-log.js';
import type { LogChecks } from './log-checks.js';

type Point = Pick<Message & { readonly type: 'vote' }, 'lastIndex' | 'lastTerm'>;

/** The most requests that are remembered. Responses to older ones are not checked. */
const keptMax = 10_000;

/** Checks read indexes and rejected votes against the cluster's state at the time of the request. */
export class AnswerChecks {
  readonly #log: LogChecks;
  readonly #leases: boolean;
  readonly #report: (problem: string) => void;
  /** The highest commit index of any member when each read was requested. */
  readonly #reads = new Map<string, number>();
  readonly #candidates = new Map<string, Point>();

  /** @param leases whether members may reject a vote because of a lease promise */
  constructor(log: LogChecks, leases: boolean, report: (problem: string) => void) {
    this.#log = log;
    this.#leases = leases;
    this.#report = report;
  }

  send(expectedLog: ExpectedLog, message: Message): void {
    const { type, term, from, to } = message;
    if (type === 'readIndex') keep(this.#reads, `${from}/${message.context}`, this.#log.committedIndex);
    else if (type === 'vote') keep(this.#candidates, `${from}/${term}`, message);
    else if (type === 'readIndexResponse') this.#checkRead(expectedLog, `${to}/${message.context}`, message.index);
    else if (type === 'voteResponse' && message.reject) this.#checkRefusal(expectedLog, to, term);
  }

  /**
   * A read's round starts after its request, and confirms that no later term had a leader then. So its index must cover
   * everything committed by that time (thesis §6.4), which is more than clients had seen.
   */
  #checkRead(expectedLog: ExpectedLog, request: string, index: number | undefined): void {
    const committed = this.#reads.get(request);
    this.#reads.delete(request);
    if (index === undefined || committed === undefined || index >= committed) return;
    this.#report(
      `read index: ${expectedLog.name} answers ${index} to a read that was asked for when ${committed} was committed`,
    );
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
