import { CoterieError } from '@coterie/errors';
import type { NodeId, SnapshotMeta } from '../core/messages.js';
import type { Random } from '../core/ready.js';
import type { SnapshotSource } from '../ports/snapshot-store.js';
import type { Transport, UnreachableReason } from '../ports/transport.js';
import { copyFrame, frameSize, type Frame } from './frame-copy.js';
import { drawLatency, happens, MemoryLink, type LinkHost } from './memory-link.js';
import { carrySnapshot } from './memory-snapshot.js';
import { MemoryTransport, type MemoryNode } from './memory-transport.js';
import { changeFaults, newCounters, type NetworkCounters, type NetworkFaults } from './network-faults.js';
import { systemRandom } from '@coterie/system';
import { scheduleOnEventLoop } from './system-network.js';

/** Options of {@link MemoryNetwork}: its scheduler, randomness and faults. */
export interface MemoryNetworkOptions {
  /**
   * Runs `fn` after `delayMs`. Default: `setImmediate` for no delay, otherwise an unreferenced timer. A simulator
   * passes its virtual time.
   */
  readonly schedule?: ((delayMs: number, fn: () => void) => void) | undefined;
  /** Default: system randomness. A seeded source and a deterministic scheduler make deliveries reproducible. */
  readonly random?: Random | undefined;
  readonly faults?: Partial<NetworkFaults> | undefined;
  /**
   * The maximum frames in flight from one member to another. More are dropped and reported as `overflow`. Default
   * 10,000.
   */
  readonly maxFrames?: number | undefined;
  /** The size of one snapshot chunk, in bytes. Default 64 KiB. */
  readonly snapshotChunkBytes?: number | undefined;
}

/** The limit on frames held back for replay. */
const staleFramesMax = 1000;

interface Transfer {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly receiver: MemoryNode;
  readonly lost: AbortController;
}

/**
 * An in-process network of transports that can simulate latency, loss, duplication, reordering and partitions.
 *
 * A connection never reorders, but a new connection may overtake an old one. Delivery is always asynchronous.
 */
export class MemoryNetwork {
  readonly counters: NetworkCounters = newCounters();
  readonly #schedule: (delayMs: number, fn: () => void) => void;
  readonly #random: Random;
  readonly #maxFrames: number;
  #faults: NetworkFaults;
  readonly #nodes = new Map<NodeId, MemoryNode>();
  readonly #snapshotChunkBytes: number;
  readonly #cuts = new DirectionSet();
  readonly #clogs = new DirectionSet();
  /** The deliveries waiting on each clogged link, in order. */
  readonly #clogged = new Map<string, (() => void)[]>();
  #staleFrames = 0;
  readonly #notices = new Set<string>();
  /** Transfers in progress, by direction. */
  readonly #snapshots = new Map<string, Transfer>();

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(options: MemoryNetworkOptions = {}) {
    this.#faults = changeFaults(options.faults ?? {});
    this.#schedule = options.schedule ?? scheduleOnEventLoop;
    this.#random = options.random ?? systemRandom;
    this.#maxFrames = options.maxFrames ?? 10_000;
    this.#snapshotChunkBytes = options.snapshotChunkBytes ?? 64 << 10;
  }

  /** Creates a transport on this network. It gets its identity when it starts. */
  transport(): Transport {
    return new MemoryTransport(this);
  }

  get faults(): NetworkFaults {
    return this.#faults;
  }

  /**
   * Changes the given faults and keeps the others. Frames in flight keep their delivery time.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  setFaults(change: Partial<NetworkFaults>): void {
    this.#faults = changeFaults(change, this.#faults);
  }

  /** Silently drops all traffic in one direction, including frames in flight, like a firewall. */
  cut(from: NodeId, to: NodeId): void {
    this.#cuts.add(from, to);
  }

  /** Cuts both directions between members of different groups. Members in no group are unaffected. */
  partition(...groups: readonly (readonly NodeId[])[]): void {
    for (const group of groups) {
      const others = groups.filter((other) => other !== group).flat();
      for (const from of group) for (const to of others) this.cut(from, to);
    }
  }

  /** Restores one direction, or all links if called without arguments. */
  heal(from?: NodeId, to?: NodeId): void {
    if (from === undefined || to === undefined) this.#cuts.clear();
    else this.#cuts.delete(from, to);
  }

  /** Holds back all traffic in one direction, without losing it or notifying the sender. */
  clog(from: NodeId, to: NodeId): void {
    this.#clogs.add(from, to);
  }

  /** Delivers the held traffic in order, on all links if called without arguments. */
  unclog(from?: NodeId, to?: NodeId): void {
    if (from === undefined || to === undefined) this.#clogs.clear();
    else this.#clogs.delete(from, to);
    for (const [key, waiting] of [...this.#clogged]) {
      if (from !== undefined && to !== undefined && key !== directionKey(from, to)) continue;
      this.#clogged.delete(key);
      for (const arrive of waiting) this.#schedule(0, arrive);
    }
  }

  /**
   * Breaks the connections between two members mid-transfer, including snapshots, and notifies both. The next frame
   * opens a new connection.
   */
  reset(a: NodeId, b: NodeId): void {
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      const sender = this.#nodes.get(from);
      sender?.links.get(to)?.link.reset();
      this.#snapshots.get(directionKey(from, to))?.lost.abort();
      if (sender?.lists(to) === true) this.#notify(sender, to, 'lost');
    }
  }

  /** The snapshot transfers in progress. */
  get transfers(): readonly (readonly [from: NodeId, to: NodeId])[] {
    return [...this.#snapshots.values()].map(({ from, to }) => [from, to]);
  }

  /** @internal @throws CoterieError ERR_LISTEN when another transport holds this id */
  join(node: MemoryNode): void {
    const id = node.handler.self.id;
    if (this.#nodes.has(id)) {
      throw new CoterieError('ERR_LISTEN', { message: `link id ${id} is in use on this network` });
    }
    this.#nodes.set(id, node);
  }

  /** @internal As with a killed process, the others see a broken connection and then a refused one. */
  leave(node: MemoryNode): void {
    const id = node.handler.self.id;
    if (this.#nodes.get(id) !== node) return;
    this.#nodes.delete(id);
    // The dead receiver never finishes a transfer. Its sender sees a broken connection.
    for (const { receiver, lost } of this.#snapshots.values()) if (receiver === node) lost.abort();
    for (const other of this.#nodes.values()) {
      if (!other.lists(id) || !node.lists(other.handler.self.id)) continue;
      this.#notify(other, id, 'lost');
      this.#notify(other, id, 'refused');
    }
  }

  /** @internal */
  send(node: MemoryNode, to: NodeId, frame: Frame): void {
    const from = node.handler.self.id;
    this.counters.sent += frameSize(frame);
    const receiver = this.#nodes.get(to);
    if (this.#cuts.has(from, to)) {
      this.counters.cut += frameSize(frame);
    } else if (receiver === undefined || !canConnect(node, receiver)) {
      this.counters.refused += frameSize(frame);
      this.#notify(node, to, 'refused');
    } else {
      this.#holdBack(from, to, frame);
      if (!this.#link(node, receiver).send(frame)) this.#notify(node, to, 'overflow');
    }
  }

  /** @internal */
  async sendSnapshot(
    node: MemoryNode,
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    signal: AbortSignal,
  ): Promise<'ok' | 'failed'> {
    const from = node.handler.self.id;
    const receiver = this.#nodes.get(to);
    const key = directionKey(from, to);
    if (receiver === undefined || !canConnect(node, receiver) || this.#snapshots.has(key)) return 'failed';
    const lost = new AbortController();
    this.#snapshots.set(key, { from, to, receiver, lost });
    try {
      const hop = (): Promise<boolean> => this.#hop(node, receiver);
      const done = await carrySnapshot({
        from,
        handler: receiver.handler,
        meta,
        source,
        signal: AbortSignal.any([signal, lost.signal]),
        chunkBytes: this.#snapshotChunkBytes,
        hop,
      });
      if (done) this.counters.snapshots++;
      else this.counters.snapshotsBroken++;
      return done ? 'ok' : 'failed';
    } finally {
      this.#snapshots.delete(key);
    }
  }

  /** @internal Unlike links, requests are routed by address. Cuts and latency apply to them. */
  async request(node: MemoryNode, address: string, bytes: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    const receiver = [...this.#nodes.values()].find(({ handler }) => handler.self.address === address);
    if (receiver === undefined) throw new Error('nothing listens there');
    const { self, clusterId } = node.handler;
    if (receiver.handler.clusterId !== clusterId) throw new Error('it belongs to another cluster');
    await this.#transmit(node, receiver, signal);
    const response = receiver.handler.onRequest?.({ name: self.name, credential: 'cluster' }, bytes.slice());
    if (response === undefined) throw new Error('it does not answer requests');
    await this.#transmit(receiver, node, signal);
    return response.slice();
  }

  /** One direction of a request. @throws Error if it does not arrive */
  async #transmit(sender: MemoryNode, receiver: MemoryNode, signal: AbortSignal): Promise<void> {
    const [from, to] = [sender.handler.self.id, receiver.handler.self.id];
    const open = (): boolean => !signal.aborted && !this.#cuts.has(from, to) && this.#nodes.get(to) === receiver;
    if (open()) await new Promise<void>((resolve) => this.#schedule(drawLatency(this.#random, this.#faults), resolve));
    if (!open()) throw new Error('there is no answer');
  }

  /** One step of a transfer. @returns whether both ends are still up and connected in both directions */
  #hop(sender: MemoryNode, receiver: MemoryNode): Promise<boolean> {
    const [from, to] = [sender.handler.self.id, receiver.handler.self.id];
    return new Promise((resolve) => {
      this.#schedule(drawLatency(this.#random, this.#faults), () => {
        const up = this.#nodes.get(from) === sender && this.#nodes.get(to) === receiver && canConnect(sender, receiver);
        resolve(up && !this.#cuts.has(from, to) && !this.#cuts.has(to, from));
      });
    });
  }

  /**
   * A connection dies with the process at either end, so a restarted member never gets what was sent to its
   * predecessor.
   */
  #link(sender: MemoryNode, receiver: MemoryNode): MemoryLink {
    const [from, to] = [sender.handler.self.id, receiver.handler.self.id];
    const known = sender.links.get(to);
    if (known?.receiver === receiver) return known.link;
    const host: LinkHost = {
      faults: () => this.#faults,
      counters: this.counters,
      random: this.#random,
      maxFrames: this.#maxFrames,
      schedule: this.#schedule,
      pass: (arrive) => this.#pass(from, to, arrive),
    };
    const link = new MemoryLink(host, (frame) => this.#deliver(from, receiver, frame));
    sender.links.set(to, { receiver, link });
    return link;
  }

  #pass(from: NodeId, to: NodeId, arrive: () => void): void {
    if (!this.#clogs.has(from, to)) {
      arrive();
      return;
    }
    this.counters.clogged++;
    const waiting = this.#clogged.get(directionKey(from, to));
    if (waiting === undefined) this.#clogged.set(directionKey(from, to), [arrive]);
    else waiting.push(arrive);
  }

  /** May replay this frame later, possibly after its sender or receiver has restarted. */
  #holdBack(from: NodeId, to: NodeId, frame: Frame): void {
    if (!happens(this.#random, this.#faults.stale) || this.#staleFrames >= staleFramesMax) return;
    const copy = copyFrame(frame);
    this.#staleFrames++;
    this.#schedule(this.#random.nextInt(Math.max(1, Math.ceil(this.#faults.staleMs))), () => {
      this.#staleFrames--;
      const receiver = this.#nodes.get(to);
      // Turning the fault off takes effect immediately, also for frames that were held back.
      if (receiver === undefined || this.#faults.stale === 0) return;
      this.counters.stale++;
      this.#deliver(from, receiver, copy);
    });
  }

  #deliver(from: NodeId, receiver: MemoryNode, frame: Frame): void {
    const to = receiver.handler.self.id;
    if (this.#cuts.has(from, to)) {
      this.counters.cut += frameSize(frame);
    } else if (this.#nodes.get(to) !== receiver || !receiver.lists(from)) {
      this.counters.refused += frameSize(frame);
    } else {
      this.counters.delivered += frameSize(frame);
      if ('bytes' in frame) receiver.handler.onBytes(from, frame.bytes);
      else receiver.handler.onMessages(from, frame.messages);
    }
  }

  /** Notifies asynchronously, and coalesces notices for the same pair and reason, so a busy sender gets only one. */
  #notify(node: MemoryNode, id: NodeId, reason: UnreachableReason): void {
    const key = `${directionKey(node.handler.self.id, id)} ${reason}`;
    if (this.#notices.has(key)) return;
    this.#notices.add(key);
    this.#schedule(drawLatency(this.#random, this.#faults), () => {
      this.#notices.delete(key);
      if (this.#nodes.get(node.handler.self.id) === node && node.lists(id)) node.handler.onUnreachable(id, reason);
    });
  }
}

/** Whether both list each other and belong to one cluster. */
function canConnect(a: MemoryNode, b: MemoryNode): boolean {
  return a.handler.clusterId === b.handler.clusterId && a.lists(b.handler.self.id) && b.lists(a.handler.self.id);
}

function directionKey(from: NodeId, to: NodeId): string {
  return `${from} ${to}`;
}

/** Queried for every frame, and nearly always empty. */
class DirectionSet {
  readonly #keys = new Set<string>();

  add(from: NodeId, to: NodeId): void {
    this.#keys.add(directionKey(from, to));
  }

  delete(from: NodeId, to: NodeId): void {
    this.#keys.delete(directionKey(from, to));
  }

  clear(): void {
    this.#keys.clear();
  }

  has(from: NodeId, to: NodeId): boolean {
    return this.#keys.size > 0 && this.#keys.has(directionKey(from, to));
  }
}
