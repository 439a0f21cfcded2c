import type { CoreStatus } from '@coterie/raft';
import type { LinkDirectory } from './link-directory.js';
import type { Member } from './member-record.js';
import { PeerProblems } from './peer-problems.js';
import { MemberHealth } from './member-health.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import type { Replica } from '../replica/replica.js';

/** The word of a peer holds for this long, and for so many heartbeats: members ask each other every tenth. */
const wordMs = 3000;
const wordHeartbeats = 25;

/** What the other peers look like from here: who they are, who answers, and what keeps the rest away. */
export class Surroundings {
  readonly directory: LinkDirectory;
  readonly problems: PeerProblems;
  readonly health: MemberHealth;
  /** A leader was known at some time since the peer was opened. */
  led = false;
  readonly #now: () => number;
  #seen = '';

  constructor({ url, options, logger, ports }: PeerParts, directory: LinkDirectory) {
    this.directory = directory;
    this.#now = () => ports.clock.now();
    const recordedUrl = (name: string): string | undefined => directory.members.findLast((m) => m.name === name)?.url;
    const objectionMs = Math.max(wordMs, wordHeartbeats * options.heartbeatMs);
    this.problems = new PeerProblems({ directory, url, recordedUrl }, logger, this.#now, objectionMs);
    this.health = new MemberHealth(options.electionTimeoutMs);
  }

  /** Whether a member answers, as far as can be told from here. */
  healthy({ id, name }: Member, leading: boolean): boolean {
    if (leading) return this.health.answers(id, this.#now());
    // A link is that of a name: the disk that was there before under the same name answers nobody any more.
    return this.problems.reached(name) && this.directory.memberOfName(name) === id;
  }

  look(core: CoreStatus): void {
    this.health.look(core, this.#now());
  }

  /** Called on every heartbeat. @returns whether anything looks different from the last time */
  changed(replica: Replica | undefined): boolean {
    this.problems.tick();
    if (replica !== undefined) this.look(replica.node.status());
    const seen = `${this.problems.version} ${this.health.all(this.#now()).join()}`;
    if (seen === this.#seen) return false;
    this.#seen = seen;
    return true;
  }
}
