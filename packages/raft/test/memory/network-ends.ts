import type { Message } from '../../src/core/messages.js';
import { MemoryNetwork, type MemoryNetworkOptions, type NetworkFaults } from '../../src/index.js';
import type { SnapshotSink } from '../../src/ports/snapshot-store.js';
import type { Transport, TransportHandler, UnreachableReason } from '../../src/ports/transport.js';
import { SeededRandom } from '../../src/testing/seeded-random.js';
import { VirtualTime } from '../../src/testing/virtual-time.js';

/** A member on a memory network, and what it was told. */
export class NetworkEnd {
  readonly heard: number[] = [];
  readonly messages: Message[] = [];
  readonly bytes: Uint8Array[] = [];
  readonly unreachable: (readonly [number, UnreachableReason | undefined])[] = [];
  readonly transport: Transport;
  readonly id: number;
  sink: ((signal: AbortSignal) => SnapshotSink) | undefined;

  constructor(network: MemoryNetwork, id: number, others: readonly number[], clusterId = 'c') {
    this.id = id;
    this.transport = network.transport();
    this.list(...others);
    const handler: TransportHandler = {
      self: { id, name: `n${id}`, address: '' },
      clusterId,
      onMessages: (_from, messages) => {
        this.messages.push(...messages);
        for (const message of messages) if (message.type === 'heartbeat') this.heard.push(message.context);
      },
      onBytes: (_from, bytes) => void this.bytes.push(bytes),
      onSnapshot: (_from, _meta, { signal }) =>
        this.sink === undefined ? Promise.reject(new Error('none')) : Promise.resolve(this.sink(signal)),
      onUnreachable: (other, reason) => void this.unreachable.push([other, reason]),
    };
    void this.transport.start(handler);
  }

  /** These are the members from now on. */
  list(...ids: readonly number[]): void {
    this.transport.setPeers(ids.map((id) => ({ id, name: `n${id}`, address: '' })));
  }

  beat(to: NetworkEnd, context: number): void {
    this.transport.send(to.id, [
      { type: 'heartbeat', group: 0, from: this.id, to: to.id, term: 1, commit: 0, context },
    ]);
  }
}

/** Two members that list each other, in a time of their own. */
export function pair(faults: Partial<NetworkFaults> = {}, seed = 1, options: MemoryNetworkOptions = {}) {
  const time = new VirtualTime();
  const schedule = (ms: number, fn: () => void): void => time.schedule(ms, fn);
  const network = new MemoryNetwork({ schedule, random: new SeededRandom(seed), faults, ...options });
  return { time, network, a: new NetworkEnd(network, 1, [2]), b: new NetworkEnd(network, 2, [1]) };
}
