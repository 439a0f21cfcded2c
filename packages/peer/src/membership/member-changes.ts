import { CoterieError, toPlainError } from '@coterie/errors';
import type { CoreStatus, NodeId } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import { senderOf, type ControlMessage, type HealthReport, type Sender } from '../network/control-message.js';
import { revOf } from '../network/link-table.js';
import type { Member } from '../network/member-record.js';
import { ChangeLeader, type ChangeLeaderHost } from './change-leader.js';
import { ChangeRequests, type PendingChange } from './change-requests.js';
import { isDescribed, type ChangeRequest, type Description } from './member-change.js';
import { storableUrl } from './member-url.js';

/** The dependencies of {@link MemberChanges}. */
export interface MemberChangesHost extends Omit<ChangeLeaderHost, 'movedTo'> {
  readonly zone?: string | undefined;
  /** Whether this member's record stays as it is, even if its options differ. */
  readonly keepsRecord?: boolean | undefined;
  /** The identity as it is stored now. */
  stored(): Identity;
  /** Stores that this member's record is up to date with the advertised address. */
  saveUrl(url: string): void;
  onReport(report: HealthReport): void;
}

/** The leader repeats an unchanged health report at this interval, in heartbeats. */
const reportEveryTicks = 10;

/** Run-time membership of a running member: requested changes, the leader's health reports, and its own record. */
export class MemberChanges {
  readonly leader: ChangeLeader;
  readonly #host: MemberChangesHost;
  readonly #requests: ChangeRequests;
  #ticks = 0;
  #reported = '';
  /** The pending update of this member's record, and the revision of the record that it is based on. */
  #describing: (PendingChange & Pick<Member, 'rev'>) | undefined;
  /** Whether the leader has refused that update. */
  #isRefused = false;
  /** Whether `leave()` is under way in this process. */
  #leaving = false;

  constructor(host: MemberChangesHost) {
    this.#host = host;
    this.leader = new ChangeLeader({ ...host, movedTo: () => this.#movedTo });
    this.#requests = new ChangeRequests({
      ...host,
      submit: (fields) => this.#toLeader({ ...this.#me(), type: 'change', ...fields }),
    });
  }

  request(change: ChangeRequest): PendingChange {
    const pending = this.#requests.begin(change);
    if (!('leaving' in change) || change.name !== this.#host.identity.name) return pending;
    this.#leaving = true;
    this.#stopDescribing();
    let demoted = false;
    return {
      poll: () => {
        const result = pending.poll();
        demoted = result === true;
        return result;
      },
      close: () => {
        // After a timeout, `leave()` has failed, but its demotion may still be applied.
        this.#leaving = demoted;
        pending.close();
      },
    };
  }

  /** Whether this member's new address has yet to be recorded. Until then, no new name could replace it there. */
  get isMoving(): boolean {
    return this.#unrecordedUrl !== undefined && !this.#isRefused;
  }

  /** Asks the leader for a health report. */
  askForReport(): void {
    this.#toLeader({ ...this.#me(), type: 'health' });
  }

  /** @param link 0 for a message of this member to itself */
  onControl(link: NodeId, message: ControlMessage): void {
    const host = this.#host;
    if (message.uid !== host.identity.uid || message.state !== 'member') return;
    if (message.type === 'declined') this.#requests.onDeclined(message);
    else if (message.type === 'iam' && message.members !== undefined) this.leader.answered(message.memberId ?? 0);
    else if (message.type === 'health' && message.report !== undefined) host.onReport(message.report);
    else if (message.type === 'health' && host.status().role === 'leader') this.#sendReport([link], host.status());
    else if (message.type === 'change' && host.directory.knows(message.name, message.incarnation)) {
      const refusal = this.leader.onChange(message);
      if (refusal === undefined) return;
      this.#send(link, { ...this.#me(), type: 'declined', nonce: message.nonce, error: toPlainError(refusal) });
    }
  }

  /** Called on every heartbeat. */
  tick(status: CoreStatus): void {
    const again = this.#ticks++ % reportEveryTicks === 0;
    if (this.stopIfFromBeforeGrowth()) return;
    if (status.role === 'leader') {
      this.leader.tick(status);
      this.announce(status, again);
    }
    if (again) this.#adviseJoin();
    if (this.#host.keepsRecord !== true) this.#describe(status);
  }

  /**
   * A sole voter commits every change itself, so no other member can know a later configuration. If one does, this
   * disk was rolled back to a time when it had no other voter to ask. Call it as soon as a newer address book arrives,
   * because the book opens links over which the real leader would depose this member.
   *
   * @returns whether the peer was stopped
   */
  stopIfFromBeforeGrowth(): boolean {
    const { book, version } = this.#host.directory;
    if (book === undefined || book.version <= version) return false;
    const status = this.#host.status();
    const sole = status.role === 'leader' && status.conf.voters.length === 1 && status.conf.votersOutgoing.length === 0;
    // An unsettled leader may have yet to apply that change, if it is in its log.
    if (!sole || (!this.leader.isSettled(status) && revOf(book) <= status.lastIndex)) return false;
    this.#host.diverged(beforeGrowthError());
    return true;
  }

  /**
   * Sends the leader's health report if it has changed. Its version also makes removed members ask whether they were
   * removed.
   */
  announce(status: CoreStatus, always = false): void {
    const { directory } = this.#host;
    if (status.role !== 'leader' || directory.version === 0) return;
    const { states } = this.leader.report(status);
    const summary = `${status.term} ${directory.version} ${states.map(([, healthy]) => healthy).join('')}`;
    if (summary === this.#reported && !always) return;
    this.#reported = summary;
    const links = directory.others.map(({ id }) => id);
    this.#sendReport(links, status);
  }

  #sendReport(links: readonly NodeId[], status: CoreStatus): void {
    const message: ControlMessage = { ...this.#me(), type: 'health', report: this.leader.report(status) };
    for (const link of links) this.#send(link, message);
  }

  /** The advertised address, if it has changed since the record was last up to date. */
  get #movedTo(): string | undefined {
    const { url, founders, name } = this.#host.stored();
    const { url: now, members } = this.#host.directory;
    if (now === '' || this.#host.keepsRecord === true) return undefined;
    const own = members.findLast((member) => member.name === name);
    // A directory that was restored without a peer list has no address, and no operator has set one in a basic record.
    if (own !== undefined && (own.url === '' || (own.rev === undefined && own.url !== now))) return now;
    return now === (url ?? founders?.find((founder) => founder.name === name)?.url) ? undefined : now;
  }

  /**
   * The new address, if the leader can record it. A static list may name its own peer by an address such as 0.0.0.0.
   */
  get #unrecordedUrl(): string | undefined {
    return this.#host.directory.version === 0 ? storableUrl(this.#movedTo) : this.#movedTo;
  }

  /** Updates this member's record when it differs from this process's options, or shows a `leave()` that has ended. */
  #describe(status: CoreStatus): void {
    const { directory } = this.#host;
    const own = directory.members.find(({ id }) => id === status.id);
    const current = directory.version === (directory.book?.version ?? 0) && status.applied === status.commit;
    if (own === undefined || status.leader === 0) return;
    const movedTo = this.#unrecordedUrl;
    // A description of an earlier record would undo the change that rewrote it.
    const isOutdated = this.#describing !== undefined && own.rev !== this.#describing.rev;
    if (isOutdated) this.#stopDescribing();
    if (this.#describing === undefined && (current || isOutdated)) {
      const description = this.#descriptionOf(own, movedTo);
      if (movedTo !== undefined || !isDescribed(own, description))
        this.#describing = { ...this.#requests.begin(description), rev: own.rev };
    }
    const result = this.#describing?.poll() ?? false;
    this.#isRefused = result instanceof CoterieError;
    if (result instanceof CoterieError) this.#host.problem(result, { name: own.name, reason: 'not-admitted' });
    if (result === true) this.#stopDescribing();
    if (result === true && movedTo === own.url) this.#host.saveUrl(movedTo);
  }

  /**
   * An address that an operator has set with `members.update` stays until `advertise` changes. The address and the zone
   * go first, in a change of their own.
   */
  #descriptionOf(own: Member, movedTo: string | undefined): Description {
    const { directory, zone } = this.#host;
    const place = { kind: 'describe', name: own.name, url: movedTo ?? own.url, zone } as const;
    if (movedTo !== undefined || own.zone !== zone || directory.version === 0) return place;
    const advertised = storableUrl(directory.url);
    return { ...place, advertised, listed: this.#host.hasList, staying: !this.#leaving };
  }

  #stopDescribing(): void {
    this.#describing?.close();
    this.#describing = undefined;
  }

  #adviseJoin(): void {
    const { directory, identity, bootstrapsAlone } = this.#host;
    const other = directory.book?.members.find(({ name, incarnation }) => name !== identity.name && incarnation !== '');
    if (!bootstrapsAlone || other === undefined) return;
    const message =
      'the cluster has grown, but cluster.peers lists only this peer, so it would bootstrap a second cluster if it ' +
      "lost its data directory: add cluster.join with the other members' addresses";
    const error = new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'cluster.join' });
    this.#host.problem(error, { name: identity.name, reason: 'no-join' });
  }

  #me(): Sender {
    const { identity, directory } = this.#host;
    return { ...senderOf(identity, directory.names), version: directory.version };
  }

  #toLeader(message: ControlMessage): void {
    const { id, leader } = this.#host.status();
    const link = leader === id ? 0 : this.#host.directory.linkOfMember(leader);
    if (link !== undefined) this.#send(link, message);
  }

  #send(link: NodeId, message: ControlMessage): void {
    if (link === 0) this.onControl(0, message);
    else this.#host.send(link, message);
  }
}

function beforeGrowthError(): CoterieError {
  const message =
    'the data directory of this peer is from a time when it was the only voter, but the cluster has changed since: was ' +
    'a snapshot or a copy restored? Writes that it has accepted since are not in the cluster. Move the directory ' +
    'aside, and start the peer with cluster.join (docs/operations/membership.md)';
  return new CoterieError('ERR_CORRUPT', { message, retryable: false });
}
