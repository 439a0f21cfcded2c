import { CoterieError, hasCode } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import { remaining, type Deadlines, type MemberChange, type MemberInfo } from '@coterie/session';
import { flushChannels } from '../lifecycle/flush-channels.js';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import { prepareToStop } from '../lifecycle/prepare-to-stop.js';
import type { Running } from '../lifecycle/running.js';
import { checkedChange } from '../membership/member-change.js';
import { displacedVoter, hasFinishedJoining } from '../membership/readiness.js';
import { errorForCall } from '../replica/peer-errors.js';
import type { Replica } from '../replica/replica.js';

const pollMs = 10;
/** `members.list()` waits at most this long for the leader's view. */
const reportMsMax = 500;

/** The calls of a peer that list and change the members. */
export class MembershipCalls {
  readonly #parts: PeerParts;
  readonly #lifecycle: PeerLifecycle;
  readonly #deadlines: Deadlines;
  readonly #fresh: (what: string, control: CallControl) => Promise<Replica>;

  /** @param fresh resolves once the replica has applied everything that was committed before the call */
  constructor(
    parts: PeerParts,
    lifecycle: PeerLifecycle,
    deadlines: Deadlines,
    fresh: (what: string, control: CallControl) => Promise<Replica>,
  ) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
    this.#deadlines = deadlines;
    this.#fresh = fresh;
  }

  /** A follower first asks the leader, which alone knows the lags. Without an answer, it reports what it knows. */
  async list(replica: Replica, control: CallControl): Promise<readonly MemberInfo[]> {
    const { view } = this.#lifecycle;
    const { node } = await this.#untilMembersKnown(replica, control);
    if (node.leader !== 0 && !node.isLeader) {
      const past = view.report;
      const answered = (): boolean => view.report !== past && node.appliedIndex >= (view.report?.commit ?? 0);
      const timeoutMs = Math.min(reportMsMax, control.timeoutMs || reportMsMax);
      this.#running?.changes?.askForReport();
      await this.#deadlines.until('members', { ...control, timeoutMs }, 0, pollMs, answered).catch((error: unknown) => {
        if (!hasCode(error, 'ERR_TIMEOUT')) throw error;
      });
    }
    this.#lifecycle.publish();
    return this.#lifecycle.status.value.members;
  }

  async change(given: MemberChange, control: CallControl): Promise<null> {
    const change = checkedChange(given, (address) => this.#lifecycle.checkAddress(address));
    if (this.#parts.transport === undefined && (change.kind === 'add' || change.kind === 'update')) {
      const message =
        'a solo peer does not listen: reopen it with listen and cluster.peers (docs/operations/membership.md)';
      throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'cluster.solo', outcome: 'not-applied' });
    }
    const { ports, requestTimeoutMs } = this.#parts;
    const begunMs = ports.clock.now();
    const rest = (): CallControl => remaining(control, requestTimeoutMs, ports.clock.now() - begunMs);
    const what = `members.${change.kind}`;
    try {
      await this.#fresh(what, rest());
    } catch (error) {
      throw error instanceof CoterieError ? errorForCall(error, 'not-applied') : error;
    }
    await this.#untilApplied(what, change, rest());
    this.#lifecycle.publish();
    return null;
  }

  /** Ends this peer's session while it can still write, then removes it. */
  async leave(control: CallControl): Promise<null> {
    const lifecycle = this.#lifecycle;
    await prepareToStop(this.#running?.replica, this.#parts, this.#deadlines, this.#parts.closeTimeoutMs / 4);
    const { links } = lifecycle.channels;
    const { clock } = this.#parts.ports;
    // The other members take no message from a member that they have removed.
    if (links !== undefined)
      await flushChannels(links, this.#deadlines, { clock, startMs: clock.now(), limitMs: this.#parts.closeTimeoutMs });
    lifecycle.leaving = true;
    try {
      return await this.change({ kind: 'remove', name: this.#parts.name }, control);
    } catch (error) {
      lifecycle.leaving = false;
      throw error;
    }
  }

  /**
   * Waits until a member has its lasting role and address, and the previous id of its name has left the configuration.
   * It returns early if the member stops running.
   */
  async untilSettled(control: CallControl): Promise<void> {
    const { view, stage } = this.#lifecycle;
    const settled = (): boolean => {
      if (this.#lifecycle.stage !== stage || stage.replica === undefined) return true;
      const { id, conf } = stage.replica.node.status();
      return hasFinishedJoining(id, view.directory.members, conf) && this.#running?.changes?.isMoving !== true;
    };
    if (stage.replica === undefined || settled()) return;
    const { id, conf } = stage.replica.node.status();
    const old = displacedVoter(id, view.directory.members, conf)?.name;
    // The leader does not drop that voter once both vote.
    let remedy =
      old === undefined ? '' : ` (an older voter has this address: if it is gone, call members.remove('${old}'))`;
    const own = view.directory.members.find((member) => member.id === id);
    if ((own?.leaving ?? own?.returning) === true)
      remedy ||= ` (this member gave up its vote to stop: if it stays a learner, call members.promote('${this.#parts.name}'))`;
    if (this.#running?.changes?.isMoving === true) remedy ||= ' (the leader has not recorded the new address yet)';
    await this.#deadlines.until(`the end of the join${remedy}`, control, 0, pollMs, settled);
  }

  get #running(): Running | undefined {
    const { stage } = this.#lifecycle;
    return stage.name === 'running' ? stage : undefined;
  }

  /**
   * Until a member has replayed its log and applied its own record, it knows no members, or those of the cluster's
   * past. After a restart, it gets there without a leader.
   */
  async #untilMembersKnown(replica: Replica, control: CallControl): Promise<Replica> {
    const lifecycle = this.#lifecycle;
    const { id } = replica.node.status();
    const areKnown = (): boolean =>
      replica.node.appliedIndex >= replica.before.committed &&
      lifecycle.view.directory.members.some((member) => member.id === id);
    if (areKnown()) return replica;
    const hasEnded = (): boolean => areKnown() || lifecycle.stage.replica !== replica;
    await this.#deadlines.until('members', control, this.#parts.requestTimeoutMs, pollMs, hasEnded);
    return areKnown() ? replica : this.#fresh('members', control);
  }

  /** A peer that removes itself waits until it has stopped, so that its later calls reject with ERR_REMOVED. */
  async #untilApplied(what: string, change: MemberChange, control: CallControl): Promise<void> {
    const running = this.#running;
    const pending = running?.changes?.request(change);
    const ownRemoval = change.kind === 'remove' && change.name === this.#parts.name;
    let result = false as boolean | CoterieError;
    const ended = (): boolean => {
      const { stage } = this.#lifecycle;
      if (stage === running && pending !== undefined) result = pending.poll();
      else if (ownRemoval && stage.refusal?.code === 'ERR_REMOVED') return (result = true);
      else result = errorForCall(stage.refusal ?? interrupted(), 'unknown');
      return result instanceof CoterieError || (result && !ownRemoval);
    };
    try {
      if (!ended()) await this.#deadlines.until(what, control, 0, pollMs, ended);
    } catch (error) {
      if (result !== true) throw error instanceof CoterieError ? errorForCall(error, 'unknown') : error;
    } finally {
      pending?.close();
    }
    if (result instanceof CoterieError) throw result;
  }
}

function interrupted(): CoterieError {
  return new CoterieError('ERR_NO_LEADER', { message: 'this peer restarted its replica during the change' });
}
