import type {
  Message,
  NodeId,
  SnapshotMeta,
  SnapshotSink,
  SnapshotSource,
  Transport,
  TransportHandler,
  TransportPeer,
  UnreachableReason,
} from '@coterie/raft';
import { AckTracker } from './ack-tracker.js';
import { decodeControl, encodeControl, type ControlMessage } from './control-message.js';
import type { LinkDirectory } from './link-directory.js';
import type { PeerProblems } from './peer-problems.js';
import { VoteFloor } from './vote-floor.js';
import { TraceChannel, tracesKind } from './trace-channel.js';

/** Receives a peer's incoming traffic. Control messages are decoded, and their sender matches their link. */
export interface MemberHandler {
  onMessages(messages: readonly Message[]): void;
  onForwarded(bytes: Uint8Array): void;
  onControl(link: NodeId, message: ControlMessage): void;
  onSnapshot(from: NodeId, meta: SnapshotMeta): Promise<SnapshotSink>;
  onUnreachable(member: NodeId, reason?: UnreachableReason): void;
  /** A link's state has changed. */
  onProblems(): void;
}

const forwardedKind = 1;
const controlKind = 2;
/** u8 kind, f64 cluster uid. */
const forwardedHeadBytes = 9;

/**
 * Routes messages by member id over a transport that addresses links.
 *
 * Raft receives a message only if it arrived over the link of its sender's name and belongs to this cluster. The
 * cluster's uid is sent as the message's group, so a leftover of another cluster with the same id and address is
 * ignored.
 */
export class MemberTransport implements Transport {
  /** What other members have acknowledged. It outlives replicas, but not the process. */
  readonly acks = new AckTracker();
  /** Restricts elections by what other members have reported. It has the same lifetime. */
  readonly floor = new VoteFloor();
  /** Incoming Raft messages are dropped while `RollbackDetector` checks this member's disk after a restart. */
  held = false;
  readonly traces = new TraceChannel((member, item) => {
    const link = this.#directory.linkOfMember(member);
    if (link !== undefined) this.#links.sendBytes(link, item);
  });
  readonly #links: Transport;
  readonly #directory: LinkDirectory;
  readonly #clusterId: string;
  readonly #problems: PeerProblems | undefined;
  #handler: MemberHandler | undefined;
  #uid: number | undefined;
  #memberId: NodeId | undefined;

  /** @param problems receives the links' states */
  constructor(links: Transport, directory: LinkDirectory, clusterId: string, problems?: PeerProblems) {
    this.#links = links;
    this.#directory = directory;
    this.#clusterId = clusterId;
    this.#problems = problems;
  }

  /** Holds Raft traffic for a restarted member. */
  hold(): void {
    this.held = this.#directory.others.length > 0;
  }

  /** From now on, accepts only Raft messages for this cluster and member. */
  enter(uid: number, memberId: NodeId): void {
    this.#uid = uid;
    this.#memberId = memberId;
  }

  listen(handler: MemberHandler): Promise<void> {
    this.#handler = handler;
    const linkHandler: TransportHandler = {
      self: this.#directory.self,
      clusterId: this.#clusterId,
      onMessages: (link, messages) => this.#onMessages(link, messages),
      onBytes: (link, bytes) => this.#onBytes(link, bytes),
      onSnapshot: (link, meta) => this.#onSnapshot(link, meta),
      onUnreachable: (link, reason) => this.#onUnreachable(link, reason),
      onLink: (link, fault) => {
        this.#problems?.link(link, fault);
        this.#handler?.onProblems();
      },
    };
    this.#links.setPeers(this.#directory.others);
    return this.#links.start(linkHandler);
  }

  /** The Raft node calls this, but the transport is already listening. */
  start(): Promise<void> {
    return Promise.resolve();
  }

  setPeers(_peers: readonly TransportPeer[]): void {
    this.#links.setPeers(this.#directory.others);
  }

  send(to: NodeId, messages: readonly Message[]): void {
    const link = this.#directory.linkOfMember(to);
    if (link === undefined) return;
    const allowed = messages.every((message) => this.floor.maySend(message))
      ? messages
      : messages.filter((message) => this.floor.maySend(message));
    if (allowed.length > 0) this.#links.send(link, allowed);
  }

  sendBytes(to: NodeId, bytes: Uint8Array): void {
    const link = this.#directory.linkOfMember(to);
    if (link === undefined || this.#uid === undefined) return;
    this.traces.flush(to);
    const framed = new Uint8Array(forwardedHeadBytes + bytes.length);
    framed[0] = forwardedKind;
    new DataView(framed.buffer).setFloat64(1, this.#uid, true);
    framed.set(bytes, forwardedHeadBytes);
    this.#links.sendBytes(link, framed);
  }

  sendControl(link: NodeId, message: ControlMessage): void {
    const bytes = encodeControl(message);
    const framed = new Uint8Array(1 + bytes.length);
    framed[0] = controlKind;
    framed.set(bytes, 1);
    this.#links.sendBytes(link, framed);
  }

  sendSnapshot(
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    opts: { signal: AbortSignal },
  ): Promise<'ok' | 'failed'> {
    const link = this.#directory.linkOfMember(to);
    return link === undefined ? Promise.resolve('failed') : this.#links.sendSnapshot(link, meta, source, opts);
  }

  close(): Promise<void> {
    this.#handler = undefined;
    return this.#links.close();
  }

  #onMessages(link: NodeId, messages: readonly Message[]): void {
    this.#problems?.heard(link);
    if (this.#handler === undefined || this.#memberId === undefined || this.held) return;
    const mine = (message: Message): boolean =>
      message.group === this.#uid &&
      message.to === this.#memberId &&
      this.floor.mayReceive(message) &&
      this.#directory.admits(link, message.from);
    // The whole frame is nearly always accepted, and is then passed on without a copy.
    const ours = messages.every(mine) ? messages : messages.filter(mine);
    this.acks.observeVotes(ours);
    this.#handler.onMessages(ours);
  }

  #onBytes(link: NodeId, bytes: Uint8Array): void {
    this.#problems?.heard(link);
    if (this.#handler === undefined || bytes.length === 0) return;
    if (bytes[0] === controlKind) {
      const message = decodeControl(bytes.subarray(1));
      if (message !== undefined && message.name === this.#directory.nameOfLink(link))
        this.#handler.onControl(link, message);
      return;
    }
    if (bytes[0] === tracesKind) this.traces.receive(bytes);
    if (bytes[0] !== forwardedKind || bytes.length < forwardedHeadBytes) return;
    const uid = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getFloat64(1, true);
    if (uid === this.#uid) this.#handler.onForwarded(bytes.subarray(forwardedHeadBytes));
  }

  #onSnapshot(link: NodeId, meta: SnapshotMeta): Promise<SnapshotSink> {
    const name = this.#directory.nameOfLink(link);
    const from =
      name === undefined ? undefined : (this.#directory.memberOfName(name) ?? this.#directory.heardFrom(name));
    if (this.#handler === undefined || from === undefined)
      return Promise.reject(new Error('no member to receive a snapshot'));
    return this.#handler.onSnapshot(from, meta);
  }

  #onUnreachable(link: NodeId, reason?: UnreachableReason): void {
    this.#problems?.unreachable(link, reason);
    const name = this.#directory.nameOfLink(link);
    const member = name === undefined ? undefined : this.#directory.memberOfName(name);
    if (member !== undefined) this.#handler?.onUnreachable(member, reason);
  }
}
