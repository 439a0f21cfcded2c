import type { Logger } from '@coterie/kv';
import type { Clock, CoreStatus, NodeOptions } from '@coterie/raft';
import type { LinkDirectory } from './link-directory.js';
import { MemberHealth } from './member-health.js';
import type { Member } from './member-record.js';
import { PeerProblems } from './peer-problems.js';

/** A reported problem lasts at least this long, and this many heartbeats. Members poll each other every tenth one. */
const reportTtlMsMin = 3000;
const reportTtlHeartbeats = 25;

interface ViewParts {
  readonly url: string;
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

  constructor({ url, options, logger, ports }: ViewParts, directory: LinkDirectory) {
    this.directory = directory;
    this.#now = () => ports.clock.now();
    const recordedUrl = (name: string): string | undefined => directory.members.findLast((m) => m.name === name)?.url;
    const reportTtlMs = Math.max(reportTtlMsMin, reportTtlHeartbeats * options.heartbeatMs);
    this.problems = new PeerProblems({ directory, url, recordedUrl }, logger, this.#now, reportTtlMs);
    this.health = new MemberHealth(options.electionTimeoutMs);
  }

  /** Whether a member is responsive, as far as this peer can tell. */
  healthy({ id, name }: Member, leading: boolean): boolean {
    if (leading) return this.health.answers(id, this.#now());
    // A link belongs to a name, so it says nothing about that name's previous ids.
    return this.problems.reached(name) && this.directory.memberOfName(name) === id;
  }

  update(core: CoreStatus): void {
    this.health.update(core, this.#now());
  }

  /** Called on every heartbeat. @returns whether the view changed since the last call */
  changed(core: CoreStatus | undefined): boolean {
    this.problems.tick();
    if (core !== undefined) this.update(core);
    const seen = `${this.problems.version} ${this.health.all(this.#now()).join()}`;
    if (seen === this.#seen) return false;
    this.#seen = seen;
    return true;
  }
}
