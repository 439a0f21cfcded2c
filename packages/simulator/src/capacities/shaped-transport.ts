import type {
  Message,
  NodeId,
  RequestTarget,
  SnapshotMeta,
  SnapshotSource,
  Transport,
  TransportHandler,
  TransportPeer,
} from '@coterie/raft';
import type { Flow } from './flow.js';
import type { Machine } from './machine.js';

/** What the connections of one run share. */
export interface Network {
  readonly listeners: Map<string, ShapedTransport>;
  /** The bytes of entries, commands and snapshots that were sent for the first time, and again. */
  readonly traffic: { first: number; again: number };
  /** The size of the last snapshot. */
  snapshotBytes: number;
}

/** As in `WsTransport`. */
const limits = {
  highWaterBytes: 16 << 20,
  chunkBytes: 256 << 10,
  chunksInFlight: 4,
  dialRoundTrips: 3,
  arrivingMs: 20,
  sharedBytes: 64 << 10,
};
const headerBytes = 40;

/** A transport without faults, whose connections share their machines' bandwidth. */
export class ShapedTransport implements Transport {
  #handler!: TransportHandler;
  #self!: TransportPeer;
  #peers = new Map<NodeId, TransportPeer>();
  readonly #flows = new Map<ShapedTransport, Flow>();
  /** The highest index that each peer was sent. */
  readonly #sent = new Map<NodeId, number>();
  readonly #hadSnapshot = new Set<NodeId>();

  constructor(
    readonly network: Network,
    readonly machine: Machine,
  ) {}

  async start(handler: TransportHandler): Promise<void> {
    [this.#handler, this.#self] = [handler, handler.self];
    this.network.listeners.set(handler.self.address, this);
  }

  setSelf(self: TransportPeer): void {
    this.#self = self;
  }

  setPeers(peers: readonly TransportPeer[]): void {
    this.#peers = new Map(peers.map((peer) => [peer.id, peer]));
  }

  send(to: NodeId, messages: readonly Message[]): void {
    const entries = messages.flatMap((message) => (message.type === 'append' ? message.entries : []));
    const bytes = entries.reduce((sum, { data }) => sum + data.length, headerBytes * messages.length);
    if (bytes > limits.sharedBytes && messages.length > 1) {
      for (const message of messages) this.send(to, [message]);
      return;
    }
    if (!this.#send(to, bytes, (handler) => handler.onMessages(this.#self.id, messages))) return;
    for (const { index, data } of entries) {
      const again = index <= (this.#sent.get(to) ?? 0);
      this.network.traffic[again ? 'again' : 'first'] += data.length;
      if (!again) this.#sent.set(to, index);
    }
  }

  sendBytes(to: NodeId, bytes: Uint8Array): void {
    this.#send(to, headerBytes + bytes.length, (handler) => handler.onBytes(this.#self.id, bytes));
  }

  async request({ address }: RequestTarget, bytes: Uint8Array): Promise<Uint8Array> {
    const other = this.network.listeners.get(address);
    if (other === undefined) throw new Error('nothing listens there');
    const [out, back] = await dial(this.machine, other.machine);
    await out.carry(bytes.length);
    const response = other.#handler.onRequest!({ name: this.#self.name, credential: 'cluster' }, bytes);
    await back.carry(response.length);
    return response;
  }

  async sendSnapshot(
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    { signal }: { signal: AbortSignal },
  ): Promise<'ok' | 'failed'> {
    const other = this.#reach(to);
    if (other === undefined) return 'failed';
    const kind = this.#hadSnapshot.has(to) ? 'again' : 'first';
    const [out, back] = await dial(this.machine, other.machine);
    const sink = await other.#handler.onSnapshot(this.#self.id, meta, { signal }).catch(() => undefined);
    if (sink === undefined) return 'failed';
    this.#hadSnapshot.add(to);
    this.network.snapshotBytes = source.size;
    const acks: Promise<void>[] = [];
    let written = Promise.resolve();
    for (let at = sink.offset; at < source.size && !signal.aborted;) {
      if (acks.length === limits.chunksInFlight) await acks.shift();
      const chunk = new Uint8Array(await source.read(at, Math.min(limits.chunkBytes, source.size - at)));
      at += chunk.length;
      this.network.traffic[kind] += chunk.length;
      written = Promise.all([written, out.carry(chunk.length)]).then(() => sink.write(chunk));
      acks.push(written.then(() => back.carry(headerBytes)));
    }
    await Promise.all(acks);
    await (signal.aborted ? sink.abort() : sink.commit());
    return signal.aborted ? 'failed' : 'ok';
  }

  async close(): Promise<void> {
    this.network.listeners.delete(this.#self.address);
  }

  /** Two peers connect once each lists the other. */
  #reach(id: NodeId): ShapedTransport | undefined {
    const other = this.network.listeners.get(this.#peers.get(id)?.address ?? '');
    return other !== undefined && other.#self.id === id && other.#peers.has(this.#self.id) ? other : undefined;
  }

  #send(to: NodeId, bytes: number, deliver: (handler: TransportHandler) => void): boolean {
    const other = this.#reach(to);
    if (other === undefined) return false;
    const flow = this.#flows.get(other) ?? this.#connect(other);
    const fits = flow.backlogBytes <= limits.highWaterBytes;
    if (fits) flow.send(bytes, () => deliver(other.#handler));
    else this.machine.loop.defer(() => this.#handler.onUnreachable(to, 'overflow'));
    return fits;
  }

  #connect(other: ShapedTransport): Flow {
    const flow = this.machine.flowTo(other.machine);
    let sinceMs: number | undefined;
    flow.onPacket = (_, completes) => {
      const { now } = this.machine.time;
      if (now - (sinceMs ??= now) >= limits.arrivingMs) other.#handler.onArriving?.(this.#self.id);
      if (completes) sinceMs = undefined;
    };
    this.#flows.set(other, flow);
    return flow;
  }
}

/** Opens a connection. @returns its two directions */
export async function dial(from: Machine, to: Machine): Promise<readonly [out: Flow, back: Flow]> {
  const flows = [from.flowTo(to), to.flowTo(from)] as const;
  for (let trip = 0; trip < limits.dialRoundTrips; trip++) for (const flow of flows) await flow.carry(200);
  return flows;
}
