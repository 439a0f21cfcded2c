import type { Logger } from '@coterie/kv';
import type { Clock } from '@coterie/raft';
import { describeShortage } from '@coterie/system';
import type { MemberInfo, PeerStatus } from '../api/engine.js';
import { isRunning, membersByName } from './gauges.js';

/** Logs each change of state, leader, role, membership and health once, by comparing successive statuses. */
export class StatusLog {
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #electionTimeoutMs: number;
  #status: PeerStatus | undefined;
  #leader: { readonly name: string; readonly term: number } | undefined;
  #role: PeerStatus['role'] | undefined;
  #members: ReadonlyMap<string, MemberInfo> | undefined;
  /** The last logged health. A member is absent until it has responded once. */
  readonly #healthy = new Map<string, boolean>();
  /** A new leader has no responses yet. Until this time, that does not make a member unhealthy. */
  #graceUntilMs: number | undefined;

  /** @param logger must not throw */
  constructor(logger: Logger, clock: Pick<Clock, 'now'>, electionTimeoutMs: number) {
    this.#logger = logger;
    this.#clock = clock;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  update(status: PeerStatus): void {
    const before = this.#status;
    this.#status = status;
    const previous = before?.state ?? 'starting';
    const { state } = status;
    if (state !== previous) this.#log('state-changed', { state, previous }, `the peer's state is now ${state}`);
    // Without a running replica, a status has no current information about the cluster.
    if (status.members.length === 0 || !isRunning(status)) return;
    this.#compareMembers(membersByName(status));
    this.#compareRole(status);
    this.#compareLeader(status);
    this.#compareHealth();
    this.#compareConditions(status, before);
  }

  /** Called periodically. Reports the members that have not responded to a new leader in time. */
  tick(): void {
    if (this.#graceUntilMs === undefined || this.#clock.now() < this.#graceUntilMs) return;
    this.#graceUntilMs = undefined;
    if (isRunning(this.#status!)) this.#compareHealth();
  }

  #compareLeader({ leader, term }: PeerStatus): void {
    const previous = this.#leader;
    // The loss of a leader is logged as the state `no-quorum`.
    if (leader === undefined || (leader === previous?.name && term === previous.term)) return;
    this.#leader = { name: leader, term };
    this.#log('leader-changed', { leader, previous: previous?.name ?? null, term }, 'a new leader was elected');
  }

  #compareRole({ role, term }: PeerStatus): void {
    const previous = this.#role ?? null;
    if (role === previous) return;
    this.#role = role;
    this.#graceUntilMs = role === 'leader' ? this.#clock.now() + this.#electionTimeoutMs : undefined;
    this.#log('role-changed', { role, previous, term }, `the peer's role is now ${role}`);
  }

  #compareMembers(members: ReadonlyMap<string, MemberInfo>): void {
    const before = this.#members;
    this.#members = members;
    if (before === undefined) {
      const list = [...members.values()].map(({ name, url, voter }) => ({ name, url, voter }));
      this.#log('members-loaded', { members: list }, 'the member list was loaded');
      return;
    }
    for (const [member, { url, voter }] of members) {
      const old = before.get(member);
      if (old === undefined) this.#log('member-added', { member, url, voter }, 'a member was added');
      else if (old.voter !== voter && voter) this.#log('member-promoted', { member }, 'a learner became a voter');
      else if (old.voter !== voter) this.#log('member-demoted', { member }, 'a voter became a learner');
      if (old !== undefined && old.url !== url)
        this.#log('member-moved', { member, url, previous: old.url }, 'the address of a member changed');
    }
    for (const member of before.keys()) {
      if (members.has(member)) continue;
      this.#healthy.delete(member);
      this.#log('member-removed', { member }, 'a member was removed');
    }
  }

  #compareHealth(): void {
    for (const [member, { healthy }] of this.#members ?? []) {
      if (member === this.#status!.name || healthy === (this.#healthy.get(member) ?? false)) continue;
      if (!healthy && this.#graceUntilMs !== undefined) continue;
      this.#healthy.set(member, healthy);
      if (healthy) this.#log('member-up', { member }, 'a member is responding');
      else this.#log('member-down', { member }, 'a member has stopped responding');
    }
  }

  #compareConditions({ catchingUp, noSpace }: PeerStatus, before: PeerStatus | undefined): void {
    if ((catchingUp === undefined) !== (before?.catchingUp === undefined)) {
      if (catchingUp === undefined) this.#log('caught-up', {}, 'the peer has caught up');
      else this.#log('catching-up', { entries: catchingUp.entries }, 'the peer is catching up');
    }
    if ((noSpace === undefined) !== (before?.noSpace === undefined)) {
      if (noSpace === undefined) this.#log('disk-available', {}, describeShortage(before!.noSpace!).ended);
      else this.#log('disk-full', { error: noSpace.message }, describeShortage(noSpace).begun);
    }
  }

  /** All changes are logged at `info`. The code that detects a fault warns about it, with the cause. */
  #log(event: string, fields: object, message: string): void {
    this.#logger.info({ event, peer: this.#status!.name, ...fields }, message);
  }
}
