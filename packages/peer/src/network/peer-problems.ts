import type { CoterieError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { LinkFault, NodeId, TransportPeer, UnreachableReason } from '@coterie/raft';
import type { PeerProblem, ProblemReason } from '../api/engine.js';
import { problemText, type ProblemContext } from './problem-text.js';

/** A problem that the membership protocol has found with a peer, possibly the local one. */
export interface ProblemReport {
  readonly name: string;
  readonly reason: ProblemReason;
}

interface Problem {
  readonly reason: ProblemReason;
  readonly detail: string;
  /** Built on demand, because it may use facts that are known only later, such as the members. */
  readonly message: () => string;
}

interface PeerRecord {
  readonly peer: TransportPeer;
  reached: boolean;
  link: Problem | undefined;
  report: (Problem & { readonly untilMs: number }) | undefined;
  /** The last reported detail, for change detection. */
  shown: string | undefined;
  /** Details that were already logged. They are cleared once the peer has been healthy for a while. */
  readonly logged: Set<string>;
  /** Infinity while the peer has a problem. */
  healthySinceMs: number;
}

/** A problem that returns within this time is not logged as new. */
const quietMs = 10_000;
/** Beyond this many different problems of one peer, further ones are logged at debug level. */
const loggedMax = 8;

/** Tracks the current problem of each listed peer. */
export class PeerProblems {
  readonly #context: ProblemContext;
  readonly #logger: Logger;
  readonly #now: () => number;
  /** How long a report lasts unless it is repeated. */
  readonly #reportTtlMs: number;
  readonly #records: ReadonlyMap<NodeId, PeerRecord>;
  /** Whether the transport reports link states. Otherwise they are inferred from traffic. */
  #linksReported = false;
  #version = 0;

  constructor(context: ProblemContext, logger: Logger, now: () => number, reportTtlMs: number) {
    this.#context = context;
    this.#logger = logger;
    this.#now = now;
    this.#reportTtlMs = reportTtlMs;
    const record = (peer: TransportPeer): PeerRecord => ({
      ...{ peer, reached: false, link: undefined, report: undefined, shown: undefined },
      ...{ logged: new Set(), healthySinceMs: Infinity },
    });
    this.#records = new Map(context.directory.links.map((peer) => [peer.id, record(peer)]));
  }

  /** Rises with every change of {@link list} or {@link reached}. */
  get version(): number {
    return this.#version;
  }

  list(): readonly PeerProblem[] {
    return [...this.#records.values()].flatMap((record) => {
      const problem = worst(record, this.#now());
      const { name, address: url } = record.peer;
      return problem === undefined ? [] : [{ name, url, reason: problem.reason, message: problem.message() }];
    });
  }

  /** Whether a peer was reached, and its link has not failed since. */
  reached(name: string): boolean {
    const id = this.#context.directory.linkNamed(name)?.id;
    return id !== undefined && this.#records.get(id)?.reached === true;
  }

  /** Describes each peer's state, for an error message. */
  describe(): string {
    const { self } = this.#context.directory;
    const clauses = [...this.#records.values()].flatMap((record) => {
      const { peer, reached } = record;
      const problem = worst(record, this.#now());
      if (peer === self && problem === undefined) return [];
      const state = problem?.message() ?? (reached ? 'connected' : 'not heard of yet');
      return [`'${peer.name}' (${peer === self ? 'this peer' : peer.address}): ${state}`];
    });
    if (clauses.length === 0) return 'There are no other peers';
    // The peer that bootstraps, or the majority, may be missing a peer that this one can reach.
    const elsewhere = this.list().length === 0 ? '. This peer sees no problem: check the status of the others' : '';
    return clauses.join('; ') + elsewhere;
  }

  /** Records a link state that the transport reported. */
  link(id: NodeId, fault: LinkFault | undefined): void {
    this.#linksReported = true;
    this.#change(id, (record) => {
      record.reached = fault === undefined;
      const message = (): string => problemText(record.peer, fault!, this.#context);
      record.link = fault === undefined ? undefined : { reason: fault.reason, detail: detailOf(fault), message };
    });
  }

  /** Records traffic from a peer, for transports that do not report link states. */
  heard(id: NodeId): void {
    if (this.#linksReported || this.#records.get(id)?.reached === true) return;
    this.#change(id, (record) => {
      record.reached = true;
      record.link = undefined;
    });
  }

  unreachable(id: NodeId, why: UnreachableReason | undefined): void {
    if (this.#linksReported || why === 'overflow') return;
    this.#change(id, (record) => {
      record.reached = false;
      const message = `it cannot be reached${why === undefined ? '' : ` (${why})`}: is it running, and is its address right?`;
      record.link = { reason: 'unreachable', detail: message, message: () => message };
    });
  }

  /** Records a problem that the membership protocol has found. */
  report({ name, reason }: ProblemReport, { message }: CoterieError): void {
    const id = this.#context.directory.linkNamed(name)?.id;
    if (id === undefined) return;
    const untilMs = this.#now() + this.#reportTtlMs;
    this.#change(id, (record) => (record.report = { reason, detail: message, message: () => message, untilMs }));
  }

  /** Expires reports. */
  tick(): void {
    for (const [id, { report }] of this.#records)
      if (report !== undefined && report.untilMs <= this.#now())
        this.#change(id, (record) => (record.report = undefined));
  }

  #change(id: NodeId, change: (record: PeerRecord) => void): void {
    const record = this.#records.get(id);
    if (record === undefined) return;
    const { reached } = record;
    change(record);
    const problem = worst(record, this.#now());
    const same = problem?.detail === record.shown;
    if (same && record.reached === reached) return;
    this.#version++;
    if (same) return;
    record.shown = problem?.detail;
    if (problem === undefined) record.healthySinceMs = this.#now();
    else this.#log(record, problem);
  }

  /** Warns once per distinct problem. */
  #log(record: PeerRecord, { reason, detail, message }: Problem): void {
    const { peer, logged } = record;
    if (this.#now() - record.healthySinceMs > quietMs) logged.clear();
    record.healthySinceMs = Infinity;
    const level = logged.has(detail) || logged.size >= loggedMax ? 'debug' : 'warn';
    if (level === 'warn') logged.add(detail);
    const text = reason === 'certificate' ? 'a certificate must be renewed' : 'a peer is not participating';
    this.#logger[level]({ peer: peer.name, url: peer.address, reason, problem: message() }, text);
  }
}

function detailOf({ reason, detail, callsFrom = '' }: LinkFault): string {
  return `${reason} ${detail} ${callsFrom}`;
}

function worst({ link, report }: PeerRecord, nowMs: number): Problem | undefined {
  // A protocol-level report is more specific than the link's state.
  return report !== undefined && report.untilMs > nowMs ? report : link;
}
