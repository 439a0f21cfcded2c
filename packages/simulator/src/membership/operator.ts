import type { MemberChange } from '@coterie/peer';
import type { SeededRandom } from '@coterie/raft/testing';
import { FaultFamily } from '../faults/fault-family.js';
import type { SimMember } from '../sim-member.js';
import type { CallLedger } from './call-ledger.js';
import type { Host } from './host.js';
import type { Hosting } from './hosting.js';
import type { MembershipParameters } from './membership-parameters.js';
import type { MembershipWorld } from './membership-world.js';

const badUrls = ['', 'no URL', '10.0.0.1:7000', 'ftp://10.0.0.1:7000', 'ws://', 'ws://[::1:7000'];
const callTimeoutsMs = [5, 200, 3000, 3000, 10_000];
const callAttempts = 3;
const tidyEveryMs = 1000;

/** Changes the cluster through its public calls and options. Actions overlap, and ignore the cluster's health. */
export class Operator extends FaultFamily<MembershipWorld> {
  override readonly counts = [
    'concurrent joins',
    'join abandoned',
    'added member never started',
    'duplicate name started',
    'call retried',
    'joiner with a bad URL',
    'host moved',
    'graceful restart',
    'removed member stopped',
    'removed member restarted',
    'removed name joined again',
    'killed during leave',
  ];
  readonly #hosting: Hosting;
  readonly #calls: CallLedger;

  constructor(world: MembershipWorld, hosting: Hosting, calls: CallLedger, random: SeededRandom) {
    super(world, random);
    this.#hosting = hosting;
    this.#calls = calls;
  }

  override start(): void {
    const { actions, actionEveryMs } = this.world.membership;
    const act: Record<MembershipParameters['actions'][number], () => void> = {
      join: () => this.#join(),
      add: () => this.#add(),
      abandon: () => this.#abandon(),
      duplicate: () => this.#duplicate(),
      promote: () => this.#call({ kind: 'promote', name: this.#anyName() }),
      demote: () => this.#call({ kind: 'demote', name: this.#anyName() }),
      remove: () => this.#call({ kind: 'remove', name: this.#anyName() }),
      leave: () => void this.#leave(),
      replace: () => this.#replace(),
      move: () => this.#move(),
      restart: () => this.#restart(),
      transfer: () =>
        void this.#anyProcess()
          ?.engine.transferLeadership({}, {})
          .catch(() => undefined),
      badUrl: () => this.#badUrl(),
    };
    this.strikes(actionEveryMs, () => {
      // Before the bootstrap, only more replicas are started.
      if (this.world.confs.latest !== undefined) act[this.random.pick(actions)]();
      else if (this.random.chance(0.1)) this.#join();
    });
    this.strikes(tidyEveryMs, () => this.#tidy());
  }

  /** Mostly a member's name, sometimes that of a removed member or of a process that has not joined. */
  #anyName(): string {
    const { confs, hosts } = this.world;
    const named = this.random.chance(0.8) ? confs.members : [...confs.records.values(), ...hosts];
    return this.random.pick(named).name;
  }

  #anyProcess(): SimMember | undefined {
    const { alive } = this.world;
    const members = alive.filter(({ engine }) => engine.status.state === 'ready');
    const candidates = members.length > 0 && this.random.chance(0.9) ? members : alive;
    return candidates.length === 0 ? undefined : this.random.pick(candidates);
  }

  /** Repeats a call on other members while its outcome is unknown. */
  #call(change: MemberChange, attempts = callAttempts): void {
    const caller = this.#anyProcess();
    if (caller === undefined || this.stopped) return;
    void this.#calls.call(caller, change, this.random.pick(callTimeoutsMs)).then((outcome) => {
      if (outcome !== 'unknown' || attempts === 1) return;
      this.world.counts.add('call retried');
      this.#call(change, attempts - 1);
    });
  }

  #provision(config?: Parameters<Hosting['provision']>[0]): Host | undefined {
    const { world } = this;
    const full = world.hosts.length >= world.membership.hostsMax || !world.canProvision(reservedMachines);
    return full ? undefined : this.#hosting.provision(config);
  }

  #join(): void {
    for (let i = 0, count = this.random.pick([1, 1, 2, 3]); i < count; i++) {
      const host = this.#provision({ learner: this.random.chance(0.15) });
      if (host === undefined) return;
      if (i === 1) this.world.counts.add('concurrent joins');
      this.world.ensureRunning(host);
    }
  }

  #add(): void {
    const host = this.#provision();
    if (host === undefined) return;
    this.#call({ kind: 'add', name: host.name, url: host.url, learner: this.random.chance(0.3) });
    if (this.random.chance(0.8)) this.#hosting.startWithin(host, 3000);
    else if (this.#hosting.destroy(host)) this.world.counts.add('added member never started');
  }

  /** A joiner disappears as soon as the cluster has admitted it. */
  #abandon(): void {
    const { world } = this;
    const host = this.#provision();
    if (host === undefined) return;
    world.ensureRunning(host);
    let pending = true;
    world.changes.on('committed', () => {
      if (!pending || world.recordOf(host) === undefined) return;
      pending = false;
      this.after(this.random.nextInt(this.random.pick([1, 10, 200])), () => {
        if (this.#hosting.destroy(host)) world.counts.add('join abandoned');
      });
    });
  }

  #duplicate(): void {
    const host = this.#provision({ name: this.random.pick(this.world.confs.members).name });
    if (host === undefined) return;
    this.world.counts.add('duplicate name started');
    this.world.ensureRunning(host);
    this.after(this.random.nextInt(15_000), () => {
      if (this.world.recordOf(host) === undefined) this.#hosting.destroy(host);
    });
  }

  /** The steps of `Peer.leave`. */
  async #leave(): Promise<void> {
    const member = this.#anyProcess();
    if (member === undefined) return;
    const { name } = this.world.hostOf(member);
    const timeoutMs = this.random.pick(callTimeoutsMs);
    if ((await this.#calls.call(member, { kind: 'demote', name, leaving: true }, timeoutMs)) !== 'acknowledged') return;
    // The application's `onClose` hooks run here, and the process may be killed meanwhile.
    if (this.random.chance(0.25)) {
      const host = this.world.hostOf(member);
      this.world.counts.add('killed during leave');
      this.world.die(host.label, 'kill');
      this.#hosting.startWithin(host, 6000);
      return;
    }
    await this.#calls.call(member, { kind: 'leave', name }, timeoutMs);
    this.world.close(member);
  }

  /** Starts a new member and removes an old one, whose machine may already be gone. */
  #replace(): void {
    const old = this.random.pick(this.world.hosts);
    if (this.random.chance(0.3)) this.#hosting.destroy(old);
    this.#join();
    this.after(this.random.nextInt(4000), () => this.#call({ kind: 'remove', name: old.name }));
  }

  /** Restarts a member at another address. A listed peer cannot move without new lists on the others. */
  #move(): void {
    const { world } = this;
    const host = this.random.pick(world.hosts);
    if (world.membership.formation === 'static' && host.name in world.peers) return;
    if (this.#hosting.isProtected(host)) return;
    world.counts.add('host moved');
    world.die(host.label, 'kill');
    world.move(host, world.newAddress());
    this.#hosting.startWithin(host, 2000);
    if (this.random.chance(0.5)) this.#call({ kind: 'update', name: host.name, url: host.url });
  }

  #restart(): void {
    const member = this.#anyProcess();
    if (member === undefined) return;
    this.world.counts.add('graceful restart');
    this.world.close(member);
  }

  #badUrl(): void {
    const url = this.random.pick(badUrls);
    const kind = this.random.pick(['add', 'update', 'join'] as const);
    if (kind === 'add') this.#call({ kind, name: 'unreachable', url });
    else if (kind === 'update') this.#call({ kind, name: this.#anyName(), url });
    else if (this.world.membership.formation === 'static') {
      // A joiner whose own option checks accept what the cluster's transport cannot dial.
      const host = this.#provision({ url: `ftp://${this.world.machines.size}.invalid` });
      if (host === undefined) return;
      this.world.counts.add('joiner with a bad URL');
      this.world.ensureRunning(host);
      this.after(this.random.nextInt(5000), () => this.#hosting.destroy(host));
    }
  }

  /** Deals with processes that have stopped themselves. */
  #tidy(): void {
    const { world } = this;
    for (const member of world.alive) {
      const host = world.hostOf(member);
      const { state } = member.engine.status;
      if (state !== 'removed' && state !== 'closed') continue;
      const removed = world.recordOf(host) === undefined && this.#calls.wasAsked(['remove', 'leave'], host.name);
      if (state === 'removed') world.counts.add('removed member stopped');
      const choice = removed ? this.random.nextInt(4) : 0;
      if (choice > 1 && this.#hosting.destroy(host)) continue;
      if (choice === 1 && this.#hosting.wipe(host)) world.counts.add('removed name joined again');
      else if (removed) world.counts.add('removed member restarted');
      world.die(host.label, 'kill');
      this.#hosting.startWithin(host, 2000);
    }
  }
}

/** Machines that are kept for the repairs after the faults. */
const reservedMachines = 10;
