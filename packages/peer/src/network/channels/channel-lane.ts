import type { CoterieError } from '@coterie/errors';
import type { Message, NodeId } from '@coterie/raft';
import { inRootContext } from '@coterie/system';
import type { LinkDirectory } from '../link-directory.js';
import { ChannelLinks, type ChannelPorts } from './channel-links.js';
import { pieceHeadBytes, uidOfPiece } from './link-session.js';

/** For how many heartbeats after its last Raft traffic a member's pieces may still count as signs of that traffic. */
const trustedHeartbeats = 5;
/** What only a leader and its followers exchange. */
const replication: ReadonlySet<Message['type']> = new Set([
  'append',
  'appendResponse',
  'heartbeat',
  'heartbeatResponse',
]);

/** What the lane needs from its peer. */
export interface LaneParts extends ChannelPorts {
  readonly heartbeatMs: number;
}

/**
 * The part of a member's links that carries channels. It starts at the first call on this member, or at the first piece
 * from another one. Until then it has no timer and sends nothing.
 */
export class ChannelLane {
  /** Undefined until the lane has started. */
  links: ChannelLinks | undefined;
  readonly #parts: LaneParts;
  readonly #directory: LinkDirectory;
  readonly #send: (link: NodeId, piece: Uint8Array) => void;
  /** When each link last brought replication, and a piece with data. */
  readonly #arrivals = new Map<NodeId, { replicationMs: number; pieceMs: number }>();
  #uid: number | undefined;
  #stopped: CoterieError | undefined;

  constructor(parts: LaneParts, directory: LinkDirectory, send: (link: NodeId, piece: Uint8Array) => void) {
    this.#parts = parts;
    this.#directory = directory;
    this.#send = send;
  }

  get isStopped(): boolean {
    return this.#stopped !== undefined;
  }

  /** Idempotent. After `close`, the result's hub refuses all calls. */
  start(): ChannelLinks {
    return this.links ?? inRootContext(() => this.#start());
  }

  #start(): ChannelLinks {
    const links = (this.links = new ChannelLinks(this.#parts, this.#send));
    if (this.#stopped === undefined) this.#directory.linkAllMembers();
    else links.close(this.#stopped);
    return links;
  }

  /** @param uid undefined while this peer is no member */
  enter(uid: number | undefined): void {
    this.#uid = uid;
    this.syncLinks();
  }

  /** Call it after the transport has the directory's links. */
  syncLinks(): void {
    const { links } = this;
    if (links === undefined || this.#stopped !== undefined) return;
    const { memberLinks } = this.#directory;
    for (const link of this.#arrivals.keys()) if (!memberLinks.includes(link)) this.#arrivals.delete(link);
    links.hub.guard(() => links.setMembers(this.#uid, memberLinks));
  }

  receive(link: NodeId, piece: Uint8Array): void {
    if (this.#uid === undefined || uidOfPiece(piece) !== this.#uid || this.#stopped !== undefined) return;
    if (piece.length > pieceHeadBytes) this.#arrivalsOf(link).pieceMs = this.#parts.clock.now();
    const links = this.start();
    links.hub.guard(() => links.receive(link, piece));
  }

  observe(link: NodeId, messages: readonly Message[]): void {
    if (this.links !== undefined && messages.some(({ type }) => replication.has(type)))
      this.#arrivalsOf(link).replicationMs = this.#parts.clock.now();
  }

  /**
   * Whether data that is slowly arriving on a link may count as a heartbeat. A member that has stopped leading can
   * keep publishing, which would keep its followers from electing another leader. A leader's heartbeats pass between
   * its pieces, and no piece overtakes its large append.
   */
  arriving(link: NodeId): boolean {
    this.links?.heard(link);
    const { replicationMs = 0, pieceMs = 0 } = this.#arrivals.get(link) ?? {};
    return pieceMs - replicationMs <= trustedHeartbeats * this.#parts.heartbeatMs;
  }

  /** The transport may report this from inside a send, so the reaction is deferred. */
  refused(link: NodeId): void {
    const { links } = this;
    if (links !== undefined) this.#parts.turns.defer(() => links.hub.guard(() => links.refused(link)));
  }

  /** Ends the subscriptions and calls with this reason. Idempotent. */
  close(reason: CoterieError): void {
    this.#stopped ??= reason;
    this.links?.close(reason);
  }

  #arrivalsOf(link: NodeId): { replicationMs: number; pieceMs: number } {
    let arrivals = this.#arrivals.get(link);
    if (arrivals === undefined) {
      arrivals = { replicationMs: this.#parts.clock.now(), pieceMs: 0 };
      this.#arrivals.set(link, arrivals);
    }
    return arrivals;
  }
}
