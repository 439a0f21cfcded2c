import type { Message, NodeId, SnapshotMeta } from '../core/messages.js';
import type { SnapshotSink, SnapshotSource } from './snapshot-store.js';

/** A remote peer: an id that the transport authenticates, a human-readable name, and an address to dial. */
export interface TransportPeer {
  readonly id: NodeId;
  readonly name: string;
  readonly address: string;
}

/**
 * Why a peer is unreachable.
 *
 * - `lost`: an established connection broke or went silent.
 * - `refused`: the host refused the connection, so the process is gone.
 * - `unreachable`: no connection could be established.
 * - `overflow`: messages were dropped because the peer reads them too slowly.
 */
export type UnreachableReason = 'lost' | 'refused' | 'unreachable' | 'overflow';

/**
 * The cause of a link fault.
 *
 * - `refused`: nothing is listening at the address.
 * - `unresolved`: the host name is unknown.
 * - `no-answer`: there was no response in time.
 * - `http`: an HTTP server refused the request.
 * - `foreign`: the responder is not a transport of this kind.
 * - `tls`: TLS failed.
 * - `other-version`: the peer uses another protocol version.
 * - `other-cluster`: the peer belongs to another cluster.
 * - `other-list`: the peer assigns different ids to the members.
 * - `misdirected`: the address leads to another peer.
 * - `not-admitted`: the peer does not accept the local one.
 * - `name-taken`: two processes use one name.
 * - `one-way`: the peer does not connect back.
 * - `not-listening`: the local transport is not listening.
 * - `certificate`: the local certificate has expired or expires soon.
 * - `dropped`: connections break immediately.
 */
export type LinkFaultReason =
  | 'refused'
  | 'unresolved'
  | 'no-answer'
  | 'http'
  | 'foreign'
  | 'tls'
  | 'other-version'
  | 'other-cluster'
  | 'other-list'
  | 'misdirected'
  | 'not-admitted'
  | 'name-taken'
  | 'one-way'
  | 'not-listening'
  | 'certificate'
  | 'dropped';

/** A fault in the link to a peer, with a machine-readable reason and a human-readable detail. */
export interface LinkFault {
  readonly reason: LinkFaultReason;
  /**
   * What happened, as a clause. It omits the remedy, which depends on where the peer's address and name are configured.
   */
  readonly detail: string;
  /** With `other-list`: the ids that the remote peer uses for itself and for the local peer. */
  readonly ids?: { readonly peer: NodeId; readonly self: NodeId };
  /**
   * The host of the peer's incoming connection, if outgoing ones never reached it. The peer is then running, but is
   * being dialed at the wrong address.
   */
  readonly callsFrom?: string;
  /** With `http`: the response's status code. */
  readonly status?: number;
  /** With `foreign`: the connection was accepted, and then had no response for this many ms. */
  readonly silentMs?: number;
}

/** The receiver of a request. */
export interface RequestTarget {
  readonly address: string;
  /** Set if the caller knows which peer it expects there. */
  readonly name?: string | undefined;
  /** The caller is not a member yet and knows no names. It accepts a receiver that authenticates under any name. */
  readonly anyName?: boolean | undefined;
}

/** The sender of a request, as the transport has authenticated it. */
export interface TransportCaller {
  /** The name that the caller claims. */
  readonly name: string;
  /**
   * What the caller has proven.
   *
   * - `cluster`: it may act as any member. It has the cluster secret, or the transport needs no authentication.
   * - `name`: it has a certificate for its name.
   * - `host`: it has a certificate for the host of the listed peer with its name.
   * - `none`: it may only ask questions.
   */
  readonly credential: 'cluster' | 'name' | 'host' | 'none';
}

/**
 * The callbacks that a transport calls, on the driver's thread. They do not throw.
 *
 * Only `onUnreachable` may be called from inside a call to the transport. `from` must be the authenticated sender, not
 * an id from the payload. Deliver nothing but requests from unlisted peers, and nothing after `close`.
 */
export interface TransportHandler {
  readonly self: TransportPeer;
  readonly clusterId: string;
  /** How long a peer's connection may fail to answer before a newer one of that peer replaces it. */
  readonly electionTimeoutMs?: number | undefined;
  /**
   * Delivers the messages of one `send`, some of which may be missing. The handler takes ownership of them and their
   * bytes.
   */
  onMessages(from: NodeId, messages: readonly Message[]): void;
  /** Delivers an opaque message of the layers above Raft, such as forwarded commands or bootstrap messages. */
  onBytes(from: NodeId, bytes: Uint8Array): void;
  /**
   * Reports more data of a message that has been arriving for 20 ms or longer. Without it, a message that takes an
   * election timeout on a slow link looks like a failure. It counts as a heartbeat, so report nothing else.
   */
  onArriving?(from: NodeId): void;
  /**
   * Called when a peer offers a snapshot. Rejects if no snapshot is wanted now. `signal` aborts when the transfer ends
   * without a commit.
   */
  onSnapshot(from: NodeId, meta: SnapshotMeta, opts: { signal: AbortSignal }): Promise<SnapshotSink>;
  /** Reports that messages to this peer were or will be lost. Omit `reason` if it is unknown. */
  onUnreachable(id: NodeId, reason?: UnreachableReason): void;
  /**
   * Reports each change of a link's state: a fault, or `undefined` once it is healthy. The local id reports a local
   * fault. This is for diagnostics only, and a transport need not call it.
   */
  onLink?(id: NodeId, fault: LinkFault | undefined): void;
  /** Answers a {@link Transport.request} of any caller with the same `clusterId`, listed or not. */
  onRequest?(caller: TransportCaller, bytes: Uint8Array): Uint8Array;
}

/**
 * Carries messages between members. `WsTransport` implements it over WebSockets, and `MemoryNetwork` in memory.
 *
 * A transport must detect a connection that has gone silent, close it, report it as `lost`, and dial again. Raft only
 * keeps calling `send`, so a connection that stays open and delivers nothing would partition its member for good. A
 * connection that is idle, or slowly delivers a large message, is not silent.
 */
export interface Transport {
  /**
   * Binds and starts accepting connections.
   *
   * @throws CoterieError ERR_LISTEN if it cannot bind
   */
  start(handler: TransportHandler): Promise<void>;
  /**
   * Sends messages, best effort. It may drop them, but must not reorder them within a connection. It must never block
   * or throw, even before `start`, after `close`, or for an unknown peer. It must not modify the messages, or keep them
   * after encoding.
   *
   * The queue per peer must be bounded. Drop the excess and report it as `overflow`.
   */
  send(to: NodeId, messages: readonly Message[]): void;
  /** Like `send`, for opaque bytes. The transport takes ownership of them. */
  sendBytes(to: NodeId, bytes: Uint8Array): void;
  /**
   * Sends a snapshot over a separate channel, so that it never delays messages. It asks the receiver for a sink and
   * resumes at the sink's offset. The caller closes the source.
   *
   * Resolves `ok` only after the sink has committed. Otherwise resolves `failed`, and does so promptly when `signal`
   * aborts. Never rejects.
   *
   * A transport without snapshot support must resolve `failed` immediately. A member that lags behind the others' logs
   * then cannot catch up. A false `ok` would loop forever: the leader sends entries, the member rejects them, and the
   * leader sends another snapshot.
   */
  sendSnapshot(
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    opts: { signal: AbortSignal },
  ): Promise<'ok' | 'failed'>;
  /**
   * Replaces the list of allowed peers. It is called again whenever the members or their addresses change. Connections
   * to other peers are closed, and a peer with a new address is dialed there.
   */
  setPeers(peers: readonly TransportPeer[]): void;
  /**
   * Sends one request to an address, which need not be listed, and resolves with the result of its handler's
   * `onRequest`. Requests and responses have at most 512 KiB. It rejects with the cause if there is no response, and
   * does so promptly when `signal` aborts.
   *
   * New members introduce themselves this way, so `cluster.join` needs this method and `setSelf`.
   *
   */
  request?(to: RequestTarget, bytes: Uint8Array, opts: { signal: AbortSignal }): Promise<Uint8Array>;
  /**
   * Replaces the local id of `handler.self` after `start`. A new member gets its id when it is admitted. Connections
   * that were made under the previous id are closed.
   */
  setSelf?(self: TransportPeer): void;
  /**
   * Checks an address before it is stored in a member's record.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT if this transport would not dial it
   */
  checkAddress?(address: string): void;
  /** Stops all activity and frees the address. Idempotent. */
  close(): Promise<void>;
}
