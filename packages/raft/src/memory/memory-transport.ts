import { CoterieError } from '@coterie/errors';
import type { Message, NodeId, SnapshotMeta } from '../core/messages.js';
import type { SnapshotSource } from '../ports/snapshot-store.js';
import type { Transport, TransportHandler, TransportPeer } from '../ports/transport.js';
import type { Frame } from './frame-copy.js';
import type { MemoryLink } from './memory-link.js';

/** A member that has started, as the network sees it. */
export interface MemoryNode {
  readonly handler: TransportHandler;
  lists(id: NodeId): boolean;
  /** Its outgoing links. */
  readonly links: Map<NodeId, NetworkLink>;
}

/** The connections of one process to another. */
export interface NetworkLink {
  readonly receiver: MemoryNode;
  readonly link: MemoryLink;
}

interface Network {
  join(node: MemoryNode): void;
  leave(node: MemoryNode): void;
  send(node: MemoryNode, to: NodeId, frame: Frame): void;
  request(node: MemoryNode, address: string, bytes: Uint8Array, signal: AbortSignal): Promise<Uint8Array>;
  sendSnapshot(
    node: MemoryNode,
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    signal: AbortSignal,
  ): Promise<'ok' | 'failed'>;
}

/** One member's end of a `MemoryNetwork`. */
export class MemoryTransport implements Transport {
  readonly #network: Network;
  readonly #closing = new AbortController();
  #peers: ReadonlySet<NodeId> = new Set();
  #node: MemoryNode | undefined;

  constructor(network: Network) {
    this.#network = network;
  }

  start(handler: TransportHandler): Promise<void> {
    if (this.#closing.signal.aborted || this.#node !== undefined) {
      const state = this.#node === undefined ? 'closed' : 'started already';
      return Promise.reject(new CoterieError('ERR_CLOSED', { message: `the transport is ${state}` }));
    }
    const node: MemoryNode = { handler, lists: (id) => this.#peers.has(id), links: new Map() };
    try {
      this.#network.join(node);
    } catch (error) {
      return Promise.reject(error instanceof Error ? error : new Error(String(error)));
    }
    this.#node = node;
    return Promise.resolve();
  }

  setPeers(peers: readonly TransportPeer[]): void {
    this.#peers = new Set(peers.map((peer) => peer.id));
  }

  /** @throws CoterieError ERR_LISTEN when another transport holds the id */
  setSelf(self: TransportPeer): void {
    const previous = this.#node;
    if (previous === undefined) return;
    // The methods of the original handler stay reachable, whatever its class.
    const handler = new Proxy(previous.handler, {
      get: (target, key): unknown => {
        const value: unknown = key === 'self' ? self : Reflect.get(target, key);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
    const node: MemoryNode = { handler, lists: (id) => this.#peers.has(id), links: new Map() };
    this.#network.leave(previous);
    this.#network.join(node);
    this.#node = node;
  }

  async request(
    { address }: { readonly address: string },
    bytes: Uint8Array,
    opts: { signal: AbortSignal },
  ): Promise<Uint8Array> {
    if (this.#node === undefined) throw new CoterieError('ERR_CLOSED', { message: 'the transport is not running' });
    return this.#network.request(this.#node, address, bytes, opts.signal);
  }

  send(to: NodeId, messages: readonly Message[]): void {
    if (messages.length > 0) this.#send(to, { messages });
  }

  sendBytes(to: NodeId, bytes: Uint8Array): void {
    this.#send(to, { bytes });
  }

  async sendSnapshot(
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    opts: { signal: AbortSignal },
  ): Promise<'ok' | 'failed'> {
    if (this.#node === undefined) return 'failed';
    const signal = AbortSignal.any([opts.signal, this.#closing.signal]);
    return this.#network.sendSnapshot(this.#node, to, meta, source, signal);
  }

  close(): Promise<void> {
    this.#closing.abort();
    if (this.#node !== undefined) this.#network.leave(this.#node);
    this.#node = undefined;
    return Promise.resolve();
  }

  #send(to: NodeId, frame: Frame): void {
    if (this.#node !== undefined && this.#peers.has(to)) this.#network.send(this.#node, to, frame);
  }
}
