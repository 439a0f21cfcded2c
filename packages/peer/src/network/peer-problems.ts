import type { CoterieError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { LinkFault, NodeId, UnreachableReason } from '@coterie/raft';
import type { PeerProblem, ProblemReason } from '../api/engine.js';
import type { Link } from './link-table.js';
import { isStatic, problemText, slowTexts, type ProblemContext } from './problem-text.js';

/** A problem that the membership protocol has found with a peer, possibly the local one. */
export interface ProblemReport {
  readonly name: string;
  readonly reason: ProblemReason;
  /** The address of a peer that has no link. */
  readonly url?: string | undefined;
}

interface Problem {
  readonly reason: ProblemReason;
  readonly detail: string;
  /** Built on demand, because it may use facts that are known only later, such as the members. */
  readonly message: () => string;
}

interface PeerRecord {
  peer: Link;
  /** A refusal of the link is not shown before this time. */
  graceUntilMs: number;
  reached: boolean;
  /** The address at which the peer last responded. */
  reachedAt?: string;
  /** The longest recent wait. It is no problem until it has done harm. */
  wait?: { readonly part: keyof typeof slowTexts; readonly ms: number; readonly untilMs: number } | undefined;
  slow?: Problem | undefined;
  link: Problem | undefined;
  /** When the transport last failed to send to this address, if it reports no link states. */
  lostAtMs: number;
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

/** The two ends of a new link learn of it at different times, and refuse each other until both have. */
const graceMs = 3000;
/** A joining member learns of its admission only from its next request, which a slow link delays. */
const joinGraceMs = 30_000;
const refusals: readonly (ProblemReason | undefined)[] = ['other-list', 'misdirected', 'one-way', 'unreachable'];
/** The most peers without a link whose problems are shown. */
const unlinkedMax = 16;

/** A wait counts as slow from half the default election timeout. Figures rise in such steps, and so change rarely. */
export const slowMs = 500;
/** How long a wait is kept. It must outlast the default request timeout of the calls that it delayed. */
const waitKeptMs = 15_000;

/** Tracks the current problem of each peer. */
export class PeerProblems {
  /** What discovery has found. It is only shown, because its names may belong to another cluster. */
  discovered: readonly PeerProblem[] = [];
  readonly #context: ProblemContext;
  readonly #logger: Logger;
  readonly #now: () => number;
  /** How long a report lasts unless it is repeated. */
  readonly #reportTtlMs: number;
  /** By link id, or by name for a peer without a link. */
  #records = new Map<NodeId | string, PeerRecord>();
  /** Whether the transport reports link states. Otherwise they are inferred from traffic. */
  #linksReported = false;
  #version = 0;

  constructor(context: ProblemContext, logger: Logger, now: () => number, reportTtlMs: number) {
    this.#context = context;
    this.#logger = logger;
    this.#now = now;
    this.#reportTtlMs = reportTtlMs;
    this.sync();
  }

  /** Follows a change of the directory's links. */
  sync(): void {
    const { directory } = this.#context;
    const { links, self } = directory;
    const past = this.#records;
    const next = new Map<NodeId | string, PeerRecord>();
    for (const peer of links) {
      const known = past.get(peer.id);
      const graceUntilMs = isStatic(directory) || peer === self ? 0 : this.#now() + graceMs;
      if (known !== undefined && known.peer.address !== peer.address) known.lostAtMs = -Infinity;
      next.set(
        peer.id,
        known?.peer.name === peer.name ? Object.assign(known, { peer }) : newRecord(peer, graceUntilMs),
      );
    }
    for (const [key, record] of past) if (typeof key === 'string') next.set(key, record);
    this.#records = next;
    this.#version++;
  }

  /** Rises with every change of {@link list} or {@link reached}. */
  get version(): number {
    return this.#version;
  }

  /** By default without slowness: the membership protocol acts on this list, and a slow peer still participates. */
  list(pick: typeof worst = worst): readonly PeerProblem[] {
    return [...this.#records.values()].flatMap((record) => {
      const problem = pick(record, this.#now());
      const { name, address: url } = record.peer;
      return problem === undefined ? [] : [{ name, url, reason: problem.reason, message: problem.message() }];
    });
  }

  /** The problems of the peers and of discovery, for users. */
  shown(): readonly PeerProblem[] {
    const slow = this.list((record, nowMs) => (worst(record, nowMs) ? undefined : record.slow));
    return [...this.list(), ...this.discovered, ...slow];
  }

  /** Records a wait for this peer's disk or event loop, or for the link to another. */
  waited(name: string, part: keyof typeof slowTexts, waitedMs: number): void {
    const record = waitedMs < slowMs ? undefined : [...this.#records.values()].find(({ peer }) => peer.name === name);
    if (record === undefined || (record.wait && record.wait.part !== part && record.wait.ms > waitedMs)) return;
    const ms = Math.max(Math.floor(waitedMs / slowMs) * slowMs, record.wait?.ms ?? 0);
    record.wait = { part, ms, untilMs: this.#now() + waitKeptMs };
  }

  /** Reports the recent waits as problems, once they have done harm. */
  showWaits(): void {
    for (const [key, { wait }] of this.#records) {
      const message = (): string => slowTexts[wait!.part](wait!.ms);
      if (wait) this.#change(key, (record) => (record.slow = { reason: 'no-answer', detail: wait.part, message }));
    }
  }

  /** Describes the recent waits, as clauses to append to an error message. Empty if there are none. */
  describeWaits(): string {
    const all = [...this.#records.values()];
    return all.map(({ peer, wait }) => (wait ? `; '${peer.name}': ${slowTexts[wait.part](wait.ms)}` : '')).join('');
  }

  /** Whether a peer's problem was found by the membership protocol, and not by the transport. */
  isReported(name: string, reason: ProblemReason): boolean {
    return [...this.#records.values()].some(({ peer, report }) => peer.name === name && report?.reason === reason);
  }

  /** Whether a peer was reached, and its link has not failed since. */
  reached(link: NodeId): boolean {
    return this.#records.get(link)?.reached === true;
  }

  /** The reason of a link's current fault, even if it is not shown. */
  faultOf(link: NodeId): ProblemReason | undefined {
    return this.#records.get(link)?.link?.reason;
  }

  /** Like {@link faultOf}, but traffic from the peer does not hide that messages to it were lost a moment ago. */
  dialFaultOf(link: NodeId): ProblemReason | undefined {
    const lostAtMs = this.#records.get(link)?.lostAtMs ?? -Infinity;
    return this.faultOf(link) ?? (this.#now() - lostAtMs < this.#reportTtlMs ? 'unreachable' : undefined);
  }

  /** Describes each peer's state, for an error message. */
  describe(): string {
    const { self } = this.#context.directory;
    const clauses = [...this.#records.values()].flatMap((record) => {
      const { peer, reached } = record;
      const problem = worst(record, this.#now());
      if ((peer === self || peer.quiet === true) && problem === undefined) return [];
      const state = problem?.message() ?? (reached ? 'connected' : 'not heard of yet');
      return [`'${peer.name}' (${peer === self ? 'this peer' : peer.address}): ${state}`];
    });
    clauses.push(...this.discovered.map(({ url, message }) => (url === '' ? message : `${url}: ${message}`)));
    if (clauses.length === 0) return `There are no other peers${this.describeWaits()}`;
    // The peer that bootstraps, or the majority, may be missing a peer that this one can reach.
    const elsewhere = this.shown().length === 0 ? '. This peer sees no problem: check the status of the others' : '';
    return clauses.join('; ') + (this.describeWaits() || elsewhere);
  }

  /** Records a link state that the transport reported. */
  link(id: NodeId, fault: LinkFault | undefined): void {
    this.#linksReported = true;
    this.#change(id, (record) => {
      record.reached = fault === undefined;
      if (record.reached) record.reachedAt = record.peer.address;
      // The operating system accepts connections for a process that is frozen or starved.
      const lateMs = record.reachedAt === record.peer.address ? fault?.silentMs : undefined;
      const message = (): string => (lateMs ? slowTexts.dial(lateMs) : problemText(record.peer, fault!, this.#context));
      record.link = fault && { reason: lateMs ? 'no-answer' : fault.reason, detail: detailOf(fault), message };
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
      record.lostAtMs = this.#now();
      const message = `it cannot be reached${why === undefined ? '' : ` (${why})`}: is it running, and is its address right?`;
      record.link = { reason: 'unreachable', detail: message, message: () => message };
    });
  }

  /** Records that the transport refuses to dial a link's address. */
  undialable(id: NodeId, detail: string): void {
    const message = (): string => `this peer does not dial it (${detail}): correct its address with members.update`;
    this.#change(id, (record) => {
      record.reached = false;
      record.graceUntilMs = 0;
      record.link = { reason: 'unreachable', detail, message };
    });
  }

  /** Records a problem that the membership protocol has found. */
  report({ name, reason, url = '' }: ProblemReport, { message }: CoterieError): void {
    const link: Link | undefined = this.#context.directory.linkNamed(name);
    const key = link === undefined || link.quiet === true ? name : link.id;
    if (!this.#records.has(key)) {
      if ([...this.#records.keys()].filter((each) => typeof each === 'string').length >= unlinkedMax) return;
      this.#records.set(key, newRecord({ id: 0, name, address: url }, 0));
    }
    const untilMs = this.#now() + this.#reportTtlMs;
    this.#change(key, (record) => (record.report = { reason, detail: message, message: () => message, untilMs }));
  }

  /**
   * Withdraws this peer's advice to force a recovery, which would now create a second cluster, and the reports on the
   * addresses that it has asked in vain.
   */
  joined(): void {
    this.#change(this.#context.directory.self.id, (record) => {
      if (record.report?.reason === 'wiped') record.report = undefined;
    });
    for (const key of this.#records.keys()) if (typeof key === 'string' && this.#records.delete(key)) this.#version++;
  }

  /** Expires reports, waits and grace periods. */
  tick(): void {
    const now = this.#now();
    for (const [key, each] of this.#records) {
      const { report, wait, graceUntilMs } = each;
      if (wait && wait.untilMs <= now) this.#change(key, (record) => (record.wait = record.slow = undefined));
      if (graceUntilMs !== 0 && graceUntilMs <= now && !this.#mayBeJoining(each, now))
        this.#change(key, (record) => (record.graceUntilMs = 0));
      if (report === undefined || report.untilMs > now) continue;
      this.#change(key, (record) => (record.report = undefined));
      if (typeof key === 'string') this.#records.delete(key);
    }
  }

  /** Every member joins as a non-voter, so this never hides why a quorum is missing. */
  #mayBeJoining({ peer, reached, link, graceUntilMs }: PeerRecord, nowMs: number): boolean {
    if (reached || (link && link.reason !== 'other-list') || nowMs >= graceUntilMs - graceMs + joinGraceMs)
      return false;
    return this.#context.directory.book?.members.findLast((member) => member.link === peer.id)?.voter === false;
  }

  #change(id: NodeId | string, change: (record: PeerRecord) => void): void {
    const record = this.#records.get(id);
    if (record === undefined) return;
    const { reached } = record;
    change(record);
    const problem = worst(record, this.#now()) ?? record.slow;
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
    const text = headlines[reason] ?? (detail in slowTexts ? 'a peer is slow' : 'a peer is not participating');
    this.#logger[level]({ peer: peer.name, url: peer.address, reason, problem: message() }, text);
  }
}

const headlines: Partial<Record<ProblemReason, string>> = {
  certificate: 'a certificate must be renewed',
  'no-join': 'this peer needs cluster.join',
};

function newRecord(peer: Link, graceUntilMs: number): PeerRecord {
  const unknown = { reached: false, link: undefined, lostAtMs: -Infinity, report: undefined, shown: undefined };
  return { ...unknown, peer, graceUntilMs, logged: new Set(), healthySinceMs: Infinity };
}

function detailOf({ reason, detail, callsFrom = '' }: LinkFault): string {
  return `${reason} ${detail} ${callsFrom}`;
}

function worst({ peer, graceUntilMs, link, report }: PeerRecord, nowMs: number): Problem | undefined {
  // A protocol-level report is more specific than the link's state.
  if (report !== undefined && report.untilMs > nowMs) return report;
  return peer.quiet === true || (graceUntilMs !== 0 && refusals.includes(link?.reason)) ? undefined : link;
}
