import type { CoterieError } from '@coterie/errors';
import type { LinkFault, LinkFaultReason, NodeId, TransportPeer, UnreachableReason } from '@coterie/raft';
import type { Logger } from '../options/peer-options.js';
import { problemText, type ProblemContext } from './problem-text.js';

/**
 * Why a peer is not participating: a {@link LinkFaultReason}, or one of the following.
 *
 * - `other-founding`: it belongs to a separately bootstrapped cluster with the same id.
 * - `wiped`: it returned with a new data directory, and there is no leader to admit it.
 * - `rolled-back`: its data directory is older than what it acknowledged, or has different committed entries.
 * - `unreachable`: messages to it are lost, and the transport reports no cause.
 */
export type ProblemReason = LinkFaultReason | 'other-founding' | 'wiped' | 'rolled-back' | 'unreachable';

/** Why a listed peer is not participating, as far as the local peer knows. */
export interface PeerProblem {
  readonly name: string;
  /** The address that is dialed. */
  readonly url: string;
  readonly reason: ProblemReason;
  /** The cause and its remedy, in one sentence. */
  readonly message: string;
}

/** What cannot be right with a peer, as it says itself; with this one, as the others say. */
export interface Objection {
  readonly name: string;
  readonly reason: ProblemReason;
}

interface Trouble {
  readonly reason: ProblemReason;
  readonly detail: string;
  /** Made when somebody asks: it may name what is known only later, such as the members. */
  readonly message: () => string;
}

interface Standing {
  readonly peer: TransportPeer;
  reached: boolean;
  link: Trouble | undefined;
  objection: (Trouble & { readonly untilMs: number }) | undefined;
  /** What was last told, to tell a change. */
  shown: string | undefined;
  /** Texts that were logged and are not worth it again, until the peer has been in order for a while. */
  readonly logged: Set<string>;
  /** Infinity while it is not. */
  inOrderSinceMs: number;
}

/** A peer whose problem is back this soon has the old one. */
const quietMs = 10_000;
/** Whoever changes his mind more often is told of quietly. */
const loggedMax = 8;

/** What the peers know of each other's troubles: one standing for each peer of the static list, never more. */
export class PeerProblems {
  readonly #context: ProblemContext;
  readonly #logger: Logger;
  readonly #now: () => number;
  /** How long the word of a peer counts when it does not come again. */
  readonly #objectionMs: number;
  readonly #standings: ReadonlyMap<NodeId, Standing>;
  /** Whether the transport tells how its links stand; else it is concluded from what comes and what does not. */
  #told = false;
  #version = 0;

  constructor(context: ProblemContext, logger: Logger, now: () => number, objectionMs: number) {
    this.#context = context;
    this.#logger = logger;
    this.#now = now;
    this.#objectionMs = objectionMs;
    const standing = (peer: TransportPeer): Standing => ({
      ...{ peer, reached: false, link: undefined, objection: undefined, shown: undefined },
      ...{ logged: new Set(), inOrderSinceMs: Infinity },
    });
    this.#standings = new Map(context.directory.links.map((peer) => [peer.id, standing(peer)]));
  }

  /** Rises with every change of {@link list} or {@link reached}. */
  get version(): number {
    return this.#version;
  }

  list(): readonly PeerProblem[] {
    return [...this.#standings.values()].flatMap((standing) => {
      const problem = worst(standing, this.#now());
      const { name, address: url } = standing.peer;
      return problem === undefined ? [] : [{ name, url, reason: problem.reason, message: problem.message() }];
    });
  }

  /** Whether a peer has been heard of, and nothing has been heard against it since. */
  reached(name: string): boolean {
    const id = this.#context.directory.linkNamed(name)?.id;
    return id !== undefined && this.#standings.get(id)?.reached === true;
  }

  /** How each of the others stands, a clause for each. */
  describe(): string {
    const { self } = this.#context.directory;
    const clauses = [...this.#standings.values()].flatMap((standing) => {
      const { peer, reached } = standing;
      const problem = worst(standing, this.#now());
      if (peer === self && problem === undefined) return [];
      const state = problem?.message() ?? (reached ? 'connected' : 'not heard of yet');
      return [`'${peer.name}' (${peer === self ? 'this peer' : peer.address}): ${state}`];
    });
    if (clauses.length === 0) return 'There are no other peers';
    // Whoever founds the cluster, or holds its majority, may miss somebody whom we do not.
    const elsewhere = this.list().length === 0 ? '. This peer sees no problem: check the status of the others' : '';
    return clauses.join('; ') + elsewhere;
  }

  /** As the transport tells it. */
  link(id: NodeId, fault: LinkFault | undefined): void {
    this.#told = true;
    this.#change(id, (standing) => {
      standing.reached = fault === undefined;
      const message = (): string => problemText(standing.peer, fault!, this.#context);
      standing.link = fault === undefined ? undefined : { reason: fault.reason, detail: detailOf(fault), message };
    });
  }

  /** Something came from this peer: for transports that do not tell of their links. */
  heard(id: NodeId): void {
    if (this.#told || this.#standings.get(id)?.reached === true) return;
    this.#change(id, (standing) => {
      standing.reached = true;
      standing.link = undefined;
    });
  }

  unreachable(id: NodeId, why: UnreachableReason | undefined): void {
    if (this.#told || why === 'overflow') return;
    this.#change(id, (standing) => {
      standing.reached = false;
      const message = `it cannot be reached${why === undefined ? '' : ` (${why})`}: is it running, and is its address right?`;
      standing.link = { reason: 'unreachable', detail: message, message: () => message };
    });
  }

  /** What a peer says of itself does not fit. */
  object({ name, reason }: Objection, { message }: CoterieError): void {
    const id = this.#context.directory.linkNamed(name)?.id;
    if (id === undefined) return;
    const untilMs = this.#now() + this.#objectionMs;
    this.#change(id, (standing) => (standing.objection = { reason, detail: message, message: () => message, untilMs }));
  }

  /** Looks whether something has passed by itself. */
  tick(): void {
    for (const [id, { objection }] of this.#standings)
      if (objection !== undefined && objection.untilMs <= this.#now())
        this.#change(id, (standing) => (standing.objection = undefined));
  }

  #change(id: NodeId, change: (standing: Standing) => void): void {
    const standing = this.#standings.get(id);
    if (standing === undefined) return;
    const { reached } = standing;
    change(standing);
    const problem = worst(standing, this.#now());
    const same = problem?.detail === standing.shown;
    if (same && standing.reached === reached) return;
    this.#version++;
    if (same) return;
    standing.shown = problem?.detail;
    if (problem === undefined) standing.inOrderSinceMs = this.#now();
    else this.#log(standing, problem);
  }

  /** Once, and again when the reason changes. */
  #log(standing: Standing, { reason, detail, message }: Trouble): void {
    const { peer, logged } = standing;
    if (this.#now() - standing.inOrderSinceMs > quietMs) logged.clear();
    standing.inOrderSinceMs = Infinity;
    const level = logged.has(detail) || logged.size >= loggedMax ? 'debug' : 'warn';
    if (level === 'warn') logged.add(detail);
    const text = reason === 'certificate' ? 'a certificate must be renewed' : 'a peer is not participating';
    this.#logger[level]({ peer: peer.name, url: peer.address, reason, problem: message() }, text);
  }
}

function detailOf({ reason, detail, callsFrom = '' }: LinkFault): string {
  return `${reason} ${detail} ${callsFrom}`;
}

function worst({ link, objection }: Standing, nowMs: number): Trouble | undefined {
  // A peer that talks to us and does not fit says more than its link.
  return objection !== undefined && objection.untilMs > nowMs ? objection : link;
}
