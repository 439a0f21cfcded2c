import type { MemberChange } from '@coterie/peer';
import type { Member } from '@coterie/peer/parts';
import type { SimMember } from '../sim-member.js';
import { isDialable } from './address-transport.js';
import type { CallLedger } from './call-ledger.js';
import type { Host } from './host.js';
import type { Hosting } from './hosting.js';
import type { MembershipWorld } from './membership-world.js';

const repairEveryMs = 500;
const callTimeoutMs = 3000;
const votersMax = 9;

/**
 * What an operator has to do after the faults, and no more. It starts stopped processes, stops those that cannot join,
 * corrects `join` lists that are missing or name no member, and removes dead members that the cluster would keep.
 */
export class Repairs {
  readonly #world: MembershipWorld;
  readonly #hosting: Hosting;
  readonly #calls: CallLedger;
  #caller: SimMember | undefined;
  #stopped = false;

  constructor(world: MembershipWorld, hosting: Hosting, calls: CallLedger) {
    this.#world = world;
    this.#hosting = hosting;
    this.#calls = calls;
  }

  start(): void {
    if (this.#stopped) return;
    const world = this.#world;
    for (const host of world.hosts) this.#repairHost(host);
    this.#hosting.allowGrowth();
    this.#removeDead();
    const { autopilot, founders } = world.membership;
    const candidates = world.hosts.filter((host) => !host.learner && mayVote(world.recordOf(host)));
    const needed = world.uid === undefined ? founders : (autopilot?.minVoters ?? 0);
    if (candidates.length < needed && world.canProvision()) this.#hosting.provision({ url: world.newAddress() });
    world.time.schedule(repairEveryMs, () => this.start());
  }

  stop(): void {
    this.#stopped = true;
  }

  /** What the cluster still has to do. Undefined once hosts and members match, and the right members vote. */
  get pending(): string | undefined {
    const world = this.#world;
    const { latest, proposed } = world.confs;
    if (latest === undefined || world.leader === undefined) return 'a leader';
    if (latest.conf.votersOutgoing.length > 0 || proposed.length > 0) return 'the end of a change';
    if (this.#calls.hasOpenCall) return 'the end of a call';
    if (world.alive.some((member) => member.closing)) return 'the end of a shutdown';
    for (const { id, name, url, joining, leaving } of latest.members) {
      const host = world.holderOf(id);
      if (host === undefined) return `the removal of ${name} (${id})`;
      if (host.url !== url) return `the new address of ${name}`;
      if (joining === true) return `the end of ${name}'s join`;
      if (leaving === true) return `the end of ${name}'s interrupted leave`;
    }
    for (const host of world.hosts) {
      if (world.recordOf(host) === undefined) return `that ${host.label} joins or stops`;
      if (world.running.get(host.label)?.engine.status.state !== 'ready') return `that ${host.label} is ready`;
    }
    const { autopilot } = world.membership;
    const wanted = autopilot === undefined ? votersMax : (autopilot.voters ?? (latest.members.length >= 7 ? 5 : 3));
    const least = Math.min(wanted, latest.members.filter(mayVote).length);
    return latest.conf.voters.length < least ? `${least} voters` : undefined;
  }

  #repairHost(host: Host): void {
    const world = this.#world;
    const member = world.running.get(host.label);
    const record = world.recordOf(host);
    if (record === undefined) {
      const rival = world.hosts.find((each) => each !== host && each.name === host.name && world.recordOf(each));
      const ends = member?.removed === true || rival !== undefined || !isDialable(host.url);
      if (ends && this.#hosting.destroy(host)) return;
    }
    const holdsLevel = member?.holdsLevel === true;
    if (member?.engine.status.state === 'closed' || holdsLevel) world.die(host.label, 'kill');
    // The cluster does not know this host's address, so the host has to find the cluster.
    if (record?.url !== host.url && world.membership.formation === 'static') {
      const urls = world.memberUrls(host);
      const known = host.join ?? Object.values(host.peers);
      if (urls.length > 0 && !known.some((url) => urls.includes(url))) {
        world.die(host.label, 'kill');
        this.#hosting.updateJoin(host);
      }
    }
    world.ensureRunning(host);
    // A member does not override an address that an operator has set, even if it was meant for a duplicate.
    if (record !== undefined && record.url !== host.url && this.#calls.wasSet(record))
      this.#call({ kind: 'update', name: host.name, url: host.url });
  }

  #removeDead(): void {
    const world = this.#world;
    const { autopilot } = world.membership;
    const automatic = (member: Member): boolean =>
      member.joining === true || (autopilot !== undefined && !world.isListed(member) && !isDemoted(member));
    const dead = world.confs.members.find(
      (member) => !automatic(member) && !world.hosts.some((host) => host.name === member.name),
    );
    if (dead !== undefined) this.#call({ kind: 'remove', name: dead.name });
  }

  /** One call at a time, on the leader. */
  #call(change: MemberChange): void {
    const { leader } = this.#world;
    if (leader === undefined || this.#caller?.dead === false) return;
    this.#caller = leader;
    void this.#calls.call(leader, change, callTimeoutMs).then(() => (this.#caller = undefined));
  }
}

function mayVote(member: Member | undefined): boolean {
  return member?.wanted !== 'learner' && !isDemoted(member);
}

/** Only an operator's demotion lasts. */
function isDemoted(member: Member | undefined): boolean {
  return member?.wanted === 'demoted' && member.leaving !== true;
}
