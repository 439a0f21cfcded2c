import { CoterieError } from '@coterie/errors';
import type {
  LinkFault,
  Message,
  NodeId,
  RequestTarget,
  SnapshotMeta,
  SnapshotSink,
  SnapshotSource,
  Transport,
  TransportCaller,
  TransportHandler,
  TransportPeer,
  UnreachableReason,
} from '@coterie/raft';
import { AckTracker } from './ack-tracker.js';
import type { ChannelLane } from './channels/channel-lane.js';
import { channelsKind } from './channels/link-session.js';
import { ClientUrls, clientUrlsKind } from './client-urls.js';
import { decodeControl, encodeControl, type ControlMessage } from './control-message.js';
import type { LinkDirectory } from './link-directory.js';
import type { PeerProblems } from './peer-problems.js';
import { VoteFloor } from './vote-floor.js';
import { TraceChannel, tracesKind } from './trace-channel.js';

/** Receives a peer's incoming traffic. Control messages are decoded, and their sender matches their link. */
export interface MemberHandler extends Pick<TransportHandler, 'electionTimeoutMs'> {
  onMessages(messages: readonly Message[]): void;
  onForwarded(bytes: Uint8Array, from?: NodeId): void;
  onArriving?(member: NodeId): void;
  onControl(link: NodeId, message: ControlMessage): void;
  /** Answers a control message that arrived as a request. Its sender need not have a link. */
  onRequest(caller: TransportCaller, message: ControlMessage): ControlMessage;
  /** Answers a request that is not a control message. */
  onOtherRequest?(caller: TransportCaller, bytes: Uint8Array): Uint8Array;
  onSnapshot(from: NodeId, meta: SnapshotMeta): Promise<SnapshotSink>;
  onUnreachable(member: NodeId, reason?: UnreachableReason): void;
  /** A link's state has changed. */
  onProblems(): void;
}

export type Destination = RequestTarget;

const forwardedKind = 1;
const controlKind = 2;
/** u8 kind, f64 cluster uid. */
const forwardedHeadBytes = 9;

/**
 * Routes messages by member id over a transport that addresses links.
 *
 * Raft receives a message only if it arrived over its sender's link and belongs to this cluster. The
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
  /** Links for which `send` drops messages, until `RollbackDetector` has compared logs with their members. */
  unchecked = new Set<NodeId>();
  readonly traces = new TraceChannel((member, item) => {
    const link = this.#directory.linkOfMember(member);
    if (link !== undefined) this.#links.sendBytes(link, item);
  });
  /** The bytes of the current snapshot that each member has been sent. They show progress while its log has none. */
  readonly snapshotBytes = new Map<NodeId, number>();
  readonly clientUrls: ClientUrls;
  /** Set by the peer before it listens. */
  channels?: ChannelLane;
  readonly #links: Transport;
  readonly #directory: LinkDirectory;
  readonly #clusterId: string;
  readonly #problems: PeerProblems | undefined;
  /** The last reported state of each link. A transport does not repeat it when a link gets a new use. */
  readonly #linkStates = new Map<NodeId, LinkFault | undefined>();
  #channelsOnly: readonly NodeId[] = [];
  #handler: MemberHandler | undefined;
  #selfLink: NodeId | undefined;
  #uid: number | undefined;
  #memberId: NodeId | undefined;

  /** @param problems receives the links' states */
  constructor(links: Transport, directory: LinkDirectory, clusterId: string, problems?: PeerProblems) {
    this.#links = links;
    this.#directory = directory;
    this.#clusterId = clusterId;
    this.#problems = problems;
    this.clientUrls = new ClientUrls(directory, (link, bytes) => links.sendBytes(link, bytes));
    directory.sparse = this.carriesRequests;
  }

  /** Whether peers without a link can be reached. A join by address needs that. */
  get carriesRequests(): boolean {
    return this.#links.request !== undefined && this.#links.setSelf !== undefined;
  }

  /** The address at which the transport listens, if it reports one. */
  get address(): string | undefined {
    const { address } = this.#links as { readonly address?: unknown };
    return typeof address === 'string' ? address : undefined;
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT if the transport would not dial the address */
  checkAddress(address: string): void {
    this.#links.checkAddress?.(address);
  }

  /** Holds Raft traffic for a restarted member. */
  hold(): void {
    this.held = this.#directory.others.length > 0;
  }

  /** From now on, accepts only Raft messages for this cluster and member. */
  enter(uid: number, memberId: NodeId): void {
    this.#uid = uid;
    this.#memberId = memberId;
    this.channels?.enter(uid);
  }

  listen(handler: MemberHandler): Promise<void> {
    this.#handler = handler;
    const linkHandler: TransportHandler = {
      self: this.#directory.self,
      clusterId: this.#clusterId,
      electionTimeoutMs: handler.electionTimeoutMs,
      onMessages: (link, messages) => this.#onMessages(link, messages),
      onBytes: (link, bytes) => this.#onBytes(link, bytes),
      onArriving: (link) => this.#onArriving(link),
      onSnapshot: (link, meta) => this.#onSnapshot(link, meta),
      onUnreachable: (link, reason) => this.#onUnreachable(link, reason),
      onRequest: (caller, bytes) => this.#onRequest(caller, bytes),
      onLink: (link, fault) => {
        this.#linkStates.set(link, fault);
        this.#problems?.link(link, fault);
        this.#handler?.onProblems();
      },
    };
    this.#selfLink = linkHandler.self.id;
    this.#setLinks();
    return this.#links.start(linkHandler);
  }

  /** Passes the directory's current links to the transport, once it listens. */
  syncLinks(): void {
    if (this.#handler === undefined) return;
    const { self } = this.#directory;
    if (self.id !== this.#selfLink) this.#links.setSelf?.(self);
    this.#selfLink = self.id;
    this.#setLinks();
    this.#syncLinkStates();
    this.channels?.syncLinks();
  }

  /** Reports the states of links that only channels have used so far, such as those of a promoted learner. */
  #syncLinkStates(): void {
    const { others, channelsOnly } = this.#directory;
    const states = this.#linkStates;
    for (const { id } of others)
      if (this.#channelsOnly.includes(id) && states.has(id)) this.#problems?.link(id, states.get(id));
    this.#channelsOnly = channelsOnly.map(({ id }) => id);
    const kept = new Set([...others, ...channelsOnly].map(({ id }) => id));
    for (const link of states.keys()) if (!kept.has(link)) states.delete(link);
  }

  /** The Raft node calls this, but the transport is already listening. */
  start(): Promise<void> {
    return Promise.resolve();
  }

  /** The links follow the directory, which has more sources than the Raft node's configuration. */
  setPeers(_peers: readonly TransportPeer[]): void {
    this.syncLinks();
  }

  send(to: NodeId, messages: readonly Message[]): void {
    const link = this.#directory.linkOfMember(to);
    if (link === undefined || this.unchecked.has(link)) return;
    const allowed = messages.every(this.#maySend) ? messages : messages.filter(this.#maySend);
    if (allowed.length > 0) this.#links.send(link, allowed);
  }

  /** Only a sole voter can lead while it is held. If it is an old copy, its messages would depose the real leader. */
  readonly #maySend = (message: Message): boolean =>
    this.floor.maySend(message) && !(this.held && (message.type === 'append' || message.type === 'heartbeat'));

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
    this.#links.sendBytes(link, frameControl(message));
  }

  /** Sends bytes to any address. Rejects with the cause if there is no response. */
  request(to: Destination, bytes: Uint8Array, opts: { signal: AbortSignal }): Promise<Uint8Array> {
    return this.#links.request?.(to, bytes, opts) ?? Promise.reject(new Error('the transport has no requests'));
  }

  /** Sends a control message to any address, and resolves with the answer. */
  async ask(to: Destination, message: ControlMessage, signal: AbortSignal): Promise<ControlMessage> {
    const response = await this.request(to, frameControl(message), { signal });
    const answer = response[0] === controlKind ? decodeControl(response.subarray(1)) : undefined;
    if (answer === undefined) throw new Error('its response is not a control message');
    return answer;
  }

  async sendSnapshot(
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    opts: { signal: AbortSignal },
  ): Promise<'ok' | 'failed'> {
    const link = this.#directory.linkOfMember(to);
    if (link === undefined) return 'failed';
    const read: SnapshotSource['read'] = (offset, length) => {
      this.snapshotBytes.set(to, offset + length);
      return source.read(offset, length);
    };
    try {
      return await this.#links.sendSnapshot(link, meta, { size: source.size, read, close: () => source.close() }, opts);
    } finally {
      this.snapshotBytes.delete(to);
    }
  }

  close(): Promise<void> {
    this.#handler = undefined;
    return this.#links.close();
  }

  /**
   * The leader checks an address before it is stored, but this peer's transport may have stricter rules. Only that
   * member is then unreachable. The static list is this peer's own option, so a fault in it is thrown at the start.
   */
  #setLinks(): void {
    const { others, channelsOnly } = this.#directory;
    const peers = [...others, ...channelsOnly].map(({ id, name, address }) => ({ id, name, address }));
    try {
      this.#links.setPeers(peers);
      return;
    } catch (error) {
      if (this.#directory.book === undefined) throw error;
    }
    const accepted: TransportPeer[] = [];
    for (const peer of peers) {
      try {
        if (this.#links.checkAddress === undefined) this.#links.setPeers([...accepted, peer]);
        else this.#links.checkAddress(peer.address);
        accepted.push(peer);
      } catch (error) {
        this.#problems?.undialable(peer.id, error instanceof CoterieError ? error.message : String(error));
      }
    }
    this.#links.setPeers(accepted);
  }

  #onRequest(caller: TransportCaller, bytes: Uint8Array): Uint8Array {
    const none = new Uint8Array();
    if (bytes[0] !== controlKind) return this.#handler?.onOtherRequest?.(caller, bytes) ?? none;
    const message = decodeControl(bytes.subarray(1));
    if (this.#handler === undefined || message?.name !== caller.name) return none;
    return frameControl(this.#handler.onRequest(caller, message));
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
    this.channels?.observe(link, ours);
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
    if (bytes[0] === clientUrlsKind) this.clientUrls.receive(link, bytes);
    if (bytes[0] === channelsKind) this.channels?.receive(link, bytes);
    if (bytes[0] === tracesKind) this.traces.receive(bytes);
    if (bytes[0] !== forwardedKind || bytes.length < forwardedHeadBytes) return;
    const uid = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getFloat64(1, true);
    // An election hint can move the commit index, so it is held like a Raft message.
    if (uid === this.#uid && !this.held)
      this.#handler.onForwarded(bytes.subarray(forwardedHeadBytes), this.#directory.memberOfLink(link));
  }

  #onArriving(link: NodeId): void {
    this.#problems?.heard(link);
    if (this.channels?.arriving(link) === false) return;
    const from = this.#directory.memberOfLink(link) ?? this.#directory.heardOn(link);
    if (from !== undefined && !this.held) this.#handler?.onArriving?.(from);
  }

  #onSnapshot(link: NodeId, meta: SnapshotMeta): Promise<SnapshotSink> {
    const from = this.#directory.memberOfLink(link) ?? this.#directory.heardOn(link);
    if (this.#handler === undefined || from === undefined)
      return Promise.reject(new Error('no member to receive a snapshot'));
    return this.#handler.onSnapshot(from, meta);
  }

  #onUnreachable(link: NodeId, reason?: UnreachableReason): void {
    this.#problems?.unreachable(link, reason);
    if (reason === 'refused') this.channels?.refused(link);
    const member = this.#directory.memberOfLink(link);
    if (member !== undefined) this.#handler?.onUnreachable(member, reason);
  }
}

function frameControl(message: ControlMessage): Uint8Array {
  const bytes = encodeControl(message);
  const framed = new Uint8Array(1 + bytes.length);
  framed[0] = controlKind;
  framed.set(bytes, 1);
  return framed;
}

/** The transport of a solo peer. */
export const noTransport: Transport = {
  start: () => Promise.resolve(),
  send: () => undefined,
  sendBytes: () => undefined,
  sendSnapshot: () => Promise.resolve('failed'),
  setPeers: () => undefined,
  close: () => Promise.resolve(),
};
