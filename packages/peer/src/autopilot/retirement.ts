import type { NodeId } from '@coterie/raft';
import { type MemberContext } from '../membership/member-context.js';
import { senderOf, type ControlMessage } from '../network/control-message.js';
import type { Autopilot } from './autopilot.js';

/** The dependencies of a {@link Retirement}. */
export interface RetirementHost extends MemberContext {
  readonly autopilot: Autopilot;
}

/** The wait ends after this many election timeouts without an answer from a leader. */
const silentTimeouts = 2;

/**
 * Both ends of the notice that a member is shutting down. The leader's autopilot then passes the member's vote on.
 * Otherwise a scale-down, or a deploy faster than `deadAfterMs`, could stop a majority of the voters.
 */
export class Retirement {
  readonly #host: RetirementHost;
  #sentMs = -Infinity;
  /** When the wait began, or the leader last answered. */
  #heardMs: number | undefined;
  #released = false;

  constructor(host: RetirementHost) {
    this.#host = host;
  }

  /**
   * Repeats this member's notice to the leader, and to the voters that may succeed it.
   * @returns whether it can stop now
   */
  poll(): boolean {
    const host = this.#host;
    const { id, leader, conf } = host.status();
    const nowMs = host.now();
    this.#heardMs ??= nowMs;
    if (leader !== 0 && nowMs - this.#sentMs >= host.heartbeatMs / 2) {
      this.#sentMs = nowMs;
      if (leader === id) this.#onAnswer(host.autopilot.closing(id, nowMs));
      for (const member of new Set([leader, ...conf.voters])) {
        const link = member === id ? undefined : host.directory.linkOfMember(member);
        if (link !== undefined) this.#send(link, {});
      }
    }
    if (nowMs - this.#heardMs > silentTimeouts * host.electionTimeoutMs) return true;
    // The outgoing voters of a joint change are needed until it is complete.
    if (conf.votersOutgoing.includes(id)) return false;
    return this.#released || host.autopilot.isAtMinimum(conf) || (leader === 0 && !conf.voters.includes(id));
  }

  onControl(link: NodeId, message: ControlMessage): void {
    const { directory, identity, autopilot } = this.#host;
    if (message.type !== 'closing' || message.uid !== identity.uid) return;
    const sender = directory.members.find((m) => m.name === message.name && m.incarnation === message.incarnation);
    if (sender === undefined) return;
    if (message.wait !== undefined) this.#onAnswer(message.wait);
    else if (this.#host.status().role === 'leader')
      this.#send(link, { wait: autopilot.closing(sender.id, this.#host.now()) });
    else autopilot.remember(sender.id, this.#host.now());
  }

  /** A late answer to an earlier process of this member is ignored. */
  #onAnswer(wait: boolean): void {
    if (this.#heardMs === undefined) return;
    this.#heardMs = this.#host.now();
    this.#released = !wait;
  }

  #send(link: NodeId, answer: { readonly wait?: boolean }): void {
    const { identity, directory } = this.#host;
    this.#host.send(link, { ...senderOf(identity, directory.names), type: 'closing', ...answer });
  }
}
