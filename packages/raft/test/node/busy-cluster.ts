import {
  completeNodeOptions,
  foundingBatch,
  MemoryLogStorage,
  MemoryNetwork,
  MemorySnapshotStore,
  MemoryStateMachine,
  RaftNode,
  type NodeOptions,
  type RaftEvent,
  type RaftNotice,
  type SnapshotStore,
} from '../../src/index.js';
import { SeededRandom, VirtualTime } from '../../src/testing/index.js';

export const commandBytes = 500;
export const snapshotBytes = 400_000;
/** The writer waits for each command to be applied, and for the next multiple of this time. */
const writeEveryMs = 10;
/** The longest chain of promises between two steps of a transfer. */
const promiseDepth = 12;
/** The rate of the writer while nothing slows it. */
export const fullBytesPerSecond = (commandBytes * 1000) / writeEveryMs;

/** Two of three voters under constant writes, in virtual time. The third can start later, and needs a snapshot. */
export class BusyCluster {
  readonly time = new VirtualTime();
  readonly nodes = new Map<number, RaftNode>();
  /** Of all members. */
  readonly events: (RaftEvent | RaftNotice)[] = [];
  readonly network: MemoryNetwork;
  readonly leader: RaftNode;
  /** The speed of snapshots and of the third member's disk. At 0, both stand still. */
  joinerBytesPerSecond = 0;
  /** The most entries that the leader's log has had. */
  longestLog = 0;
  #written = 0;
  readonly #random = new SeededRandom(1);
  readonly #options: NodeOptions;

  constructor(options: Partial<NodeOptions>) {
    this.#options = completeNodeOptions({ trailingEntries: 0, trailingBytes: 0, ...options });
    this.network = new MemoryNetwork({
      schedule: (ms, fn) => this.time.schedule(ms, fn),
      random: this.#random,
      snapshotChunkBytes: 4000,
    });
    for (const id of [1, 2]) this.start(id);
    this.#run(3000);
    this.leader = [...this.nodes.values()].find((node) => node.isLeader)!;
    this.#write(0);
    this.#run(1000);
  }

  /** Whether the third member lacks less than a fifth of a second of writes. */
  get caughtUp(): boolean {
    return this.leader.commitIndex - this.nodes.get(3)!.appliedIndex < 200 / writeEveryMs;
  }

  actions(type: 'snapshot' | 'catchUp'): string[] {
    return this.events.flatMap((event) => (event.type === type ? [event.action] : []));
  }

  start(id: number): void {
    const { clock, turns } = this.time.process(() => false);
    const defer = (fn: () => void): void => turns.defer(fn);
    const storage = new MemoryLogStorage({ defer });
    storage.load();
    storage.append(foundingBatch([1, 2, 3].map(() => Uint8Array.of(1))), () => undefined);
    void storage.close();
    const snapshots = new MemorySnapshotStore();
    const machine = new MemoryStateMachine<number>({
      initial: () => 0,
      fold: (count) => count + 1,
      encode: () => new Uint8Array(snapshotBytes),
      decode: () => 0,
      snapshots,
      defer,
      checkpointEntries: 20,
    });
    if (id === 3) this.#slowDown(storage);
    const transport = this.network.transport();
    const peers = [1, 2, 3].map((each) => ({ id: each, name: `n${each}`, address: `memory:${each}` }));
    const node = new RaftNode({
      id,
      options: this.#options,
      loaded: storage.load(),
      storage,
      machine,
      transport,
      clock,
      turns,
      snapshots: this.#slowToRead(snapshots),
      wall: { wallMs: () => 0 },
      random: this.#random,
      core: { maxAppendBytes: 2000, maxInflightBytes: 4000 },
      observer: (event) => void this.events.push(event),
      notices: (notice) => void this.events.push(notice),
    });
    this.nodes.set(id, node);
    transport.setPeers(peers.filter((peer) => peer.id !== id));
    void transport.start({
      self: peers[id - 1]!,
      clusterId: 'test',
      onMessages: (_, messages) => node.receive(messages),
      onBytes: (_, bytes) => node.receiveForwarded(bytes),
      onSnapshot: (from, meta) => node.receiveSnapshot(from, meta),
      onUnreachable: (peer, reason) => node.unreachable(peer, reason),
    });
  }

  /** Lets time pass and promises settle. @returns the rate of the writes meanwhile, as a share of the full rate */
  async settle(ms: number, done: () => boolean = () => false): Promise<number> {
    const [since, written] = [this.time.now, this.#written];
    while (!done() && this.time.now < since + ms) {
      this.#run(5);
      for (let i = 0; i < promiseDepth; i++) await Promise.resolve();
    }
    return ((this.#written - written) * writeEveryMs) / (this.time.now - since);
  }

  #run(ms: number): void {
    const until = this.time.now + ms;
    while (this.time.step(until));
  }

  #write(lastIndex: number): void {
    const status = this.leader.status();
    this.longestLog = Math.max(this.longestLog, status.lastIndex - status.firstIndex);
    const next = status.applied > lastIndex && this.leader.submit([new Uint8Array(commandBytes)]).ok;
    if (next) this.#written++;
    this.time.schedule(writeEveryMs, () => this.#write(next ? status.lastIndex : lastIndex));
  }

  #afterTransfer(bytes: number, fn: () => void): void {
    if (this.joinerBytesPerSecond === 0) this.time.schedule(100, () => this.#afterTransfer(bytes, fn));
    else this.time.schedule((1000 * bytes) / this.joinerBytesPerSecond, fn);
  }

  #slowDown(storage: MemoryLogStorage): void {
    const append = storage.append.bind(storage);
    let disk = Promise.resolve();
    storage.append = (batch, done) => {
      const bytes = batch.entries.length * commandBytes;
      const written = (): Promise<void> => new Promise((resolve) => this.#afterTransfer(bytes, resolve));
      disk = disk.then(bytes === 0 ? undefined : written).then(() => append(batch, done));
    };
  }

  #slowToRead(store: SnapshotStore): SnapshotStore {
    return {
      receiveSnapshot: (meta) => store.receiveSnapshot(meta),
      installSnapshot: (meta) => store.installSnapshot(meta),
      openSnapshot: async () => {
        const { meta, source } = await store.openSnapshot();
        const read = async (offset: number, length: number): Promise<Uint8Array> => {
          await new Promise<void>((resolve) => this.#afterTransfer(length, resolve));
          return source.read(offset, length);
        };
        return { meta, source: { size: source.size, read, close: () => source.close() } };
      },
    };
  }
}
