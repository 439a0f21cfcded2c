import type { Logger } from '@coterie/kv';
import type { Clock, CoreStatus, NodeOptions } from '@coterie/raft';
import type { HealthReport } from './control-message.js';
import type { LinkDirectory } from './link-directory.js';
import { MemberHealth } from './member-health.js';
import type { Member } from './member-record.js';
import { PeerProblems } from './peer-problems.js';

/** A reported problem lasts at least this long, and this many heartbeats. Members poll each other every tenth one. */
const reportTtlMsMin = 3000;
const reportTtlHeartbeats = 25;

interface ViewParts {
  readonly options: NodeOptions;
  readonly logger: Logger;
  readonly ports: { readonly clock: Clock };
}

/** The local view of the other peers: their addresses, health and problems. */
export class ClusterView {
  readonly directory: LinkDirectory;
  readonly problems: PeerProblems;
  readonly health: MemberHealth;
  /** A leader was known at some time since the peer was opened. */
  hadLeader = false;
  readonly #now: () => number;
  #seen = '';
  readonly #reportTtlMs: number;
  #report: { readonly report: HealthReport; readonly atMs: number } | undefined;

  constructor({ options, logger, ports }: ViewParts, directory: LinkDirectory) {
    this.directory = directory;
    this.#now = () => ports.clock.now();
    const recordedUrl = (name: string): string | undefined => directory.members.findLast((m) => m.name === name)?.url;
    const reportTtlMs = Math.max(reportTtlMsMin, reportTtlHeartbeats * options.heartbeatMs);
    this.problems = new PeerProblems({ directory, recordedUrl }, logger, this.#now, reportTtlMs);
    this.#reportTtlMs = reportTtlMs;
    this.health = new MemberHealth(options.electionTimeoutMs);
  }

  /** The leader's last report of the members, unless it has expired. */
  get report(): HealthReport | undefined {
    const { report, atMs = -Infinity } = this.#report ?? {};
    return this.#now() - atMs <= this.#reportTtlMs ? report : undefined;
  }

  onReport(report: HealthReport): void {
    this.#report = { report, atMs: this.#now() };
  }

  /** Whether a member is responsive, as far as this peer can tell. */
  healthy({ id, incarnation }: Member, leading: boolean): boolean {
    if (incarnation === '') return false;
    if (leading) return this.health.answers(id, this.#now());
    const link = this.directory.linkOfMember(id);
    if (link === undefined) return this.report?.states.some(([each, up]) => each === id && up === 1) === true;
    // A link says nothing about the previous ids that used it.
    return this.problems.reached(link) && this.directory.memberOfLink(link) === id;
  }

  /** The committed entries that a member lacks, as the leader knows it. */
  lag({ id }: Member, { role, leader, commit, progress }: CoreStatus): number | undefined {
    if (leader === 0) return undefined;
    if (role !== 'leader') return this.report?.states.find(([each]) => each === id)?.[2];
    return id === leader ? 0 : Math.max(0, commit - (progress.find((each) => each.id === id)?.match ?? 0));
  }

  update(core: CoreStatus): void {
    this.health.update(core, this.#now());
  }

  /** Called on every heartbeat. @returns whether the view changed since the last call */
  changed(core: CoreStatus | undefined): boolean {
    this.directory.tick();
    this.problems.tick();
    if (core !== undefined) this.update(core);
    const matches = core?.progress.map(({ match }) => match);
    const seen = [this.problems.version, this.health.all(this.#now()), this.report?.states, matches].join(' ');
    if (seen === this.#seen) return false;
    this.#seen = seen;
    return true;
  }
}
