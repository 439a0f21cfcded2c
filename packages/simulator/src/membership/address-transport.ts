import { CoterieError } from '@coterie/errors';
import type {
  LinkFaultReason,
  MemoryNetwork,
  Message,
  NodeId,
  SnapshotMeta,
  SnapshotSource,
  Transport,
  TransportHandler,
  TransportPeer,
} from '@coterie/raft';
import type { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { parseUrl } from '@coterie/system';

/** The most machines in one run. */
export const machinesMax = 60;
const everyMachine = Array.from({ length: machinesMax }, (_, i) => ({ id: i + 1, name: '', address: '' }));

/** A request without a response fails after this long, as a dial does. */
const requestTimeoutMs = 5000;

const kinds = { link: 0, request: 1, response: 2 } as const;
/** u8 kind, u32 request number. */
const headBytes = 5;

/** Whether the simulated transport can dial an address. */
export function isDialable(address: string): boolean {
  return parseUrl(address)?.protocol === 'ws:';
}

/** What the transports of one run share. */
export class AddressSpace {
  /** The machine that has each address now. */
  readonly machines = new Map<string, NodeId>();
  /**
   * The latest transport of each machine. It stays after its process has ended, because its frames may still arrive.
   */
  readonly transports = new Map<NodeId, AddressTransport>();
  /** Numbers all requests, so that a late response never matches a request of a later process. */
  requests = 0;

  constructor(
    readonly network: MemoryNetwork,
    readonly time: VirtualTime,
    /** Whether transports call `onLink`, which is optional. */
    readonly reportsLinks: boolean,
  ) {}
}

/**
 * A transport that dials addresses, on top of a `MemoryNetwork` that connects machines and injects the faults.
 *
 * It follows the handshake of `WsTransport`: a link works only if the dialed address leads to the expected id and name,
 * and each end lists the other. Several processes can therefore use one name, and an address can pass to another name.
 */
export class AddressTransport implements Transport {
  readonly #space: AddressSpace;
  readonly #machine: NodeId;
  readonly #process: ProcessTime;
  readonly #wire: Transport;
  /** Settles each open request. */
  readonly #requests = new Map<number, (response: Uint8Array | Error) => void>();
  readonly #refusals = new Set<NodeId>();
  /** The last reported state of each link: healthy, or the reason of its fault. */
  readonly #states = new Map<NodeId, LinkFaultReason | 'healthy'>();
  #peers = new Map<NodeId, TransportPeer>();
  #handler: TransportHandler | undefined;
  #self: TransportPeer = { id: 0, name: '', address: '' };

  constructor(space: AddressSpace, machine: NodeId, process: ProcessTime) {
    this.#space = space;
    this.#machine = machine;
    this.#process = process;
    this.#wire = space.network.transport();
  }

  start(handler: TransportHandler): Promise<void> {
    this.#handler = handler;
    this.#self = handler.self;
    this.#space.transports.set(this.#machine, this);
    this.#wire.setPeers(everyMachine);
    const overLink = (machine: NodeId, deliver: (link: NodeId) => void): void => {
      const link = this.#linkFrom(machine);
      if (link !== undefined) deliver(link);
    };
    return this.#wire.start({
      self: everyMachine[this.#machine - 1]!,
      clusterId: handler.clusterId,
      onMessages: (machine, messages) => overLink(machine, (link) => handler.onMessages(link, messages)),
      onBytes: (machine, frame) => {
        const body = frame.slice(headBytes);
        if (frame[0] === kinds.link) overLink(machine, (link) => handler.onBytes(link, body));
        else this.#process.run(() => this.#onExchange(machine, frame, body));
      },
      onSnapshot: (machine, meta, opts) => {
        const link = this.#linkFrom(machine);
        return link === undefined ? Promise.reject(new Error('not listed')) : handler.onSnapshot(link, meta, opts);
      },
      onUnreachable: (machine, reason) => {
        for (const { id, address } of this.#peers.values())
          if (this.#space.machines.get(address) === machine) handler.onUnreachable(id, reason);
      },
    });
  }

  setSelf(self: TransportPeer): void {
    this.#self = self;
  }

  setPeers(peers: readonly TransportPeer[]): void {
    this.#peers = new Map(peers.map((peer) => [peer.id, peer]));
    for (const link of this.#states.keys()) if (!this.#peers.has(link)) this.#states.delete(link);
  }

  checkAddress(address: string): void {
    if (isDialable(address)) return;
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message: `'${address}' is no ws:// URL`, argument: 'url' });
  }

  send(to: NodeId, messages: readonly Message[]): void {
    const machine = this.#dial(to);
    if (machine !== undefined) this.#wire.send(machine, messages);
  }

  sendBytes(to: NodeId, bytes: Uint8Array): void {
    const machine = this.#dial(to);
    if (machine !== undefined) this.#wire.sendBytes(machine, framed(kinds.link, 0, bytes));
  }

  sendSnapshot(
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    opts: { signal: AbortSignal },
  ): Promise<'ok' | 'failed'> {
    const machine = this.#dial(to);
    return machine === undefined ? Promise.resolve('failed') : this.#wire.sendSnapshot(machine, meta, source, opts);
  }

  request(to: { readonly address: string }, bytes: Uint8Array, opts: { signal: AbortSignal }): Promise<Uint8Array> {
    const number = ++this.#space.requests;
    const machine = this.#space.machines.get(to.address);
    const listens = this.#listener(machine) !== undefined;
    return new Promise((resolve, reject) => {
      const fail = (): void => this.#requests.get(number)?.(noResponse);
      this.#requests.set(number, (response) => {
        this.#requests.delete(number);
        opts.signal.removeEventListener('abort', fail);
        if (response instanceof Error) reject(response);
        else resolve(response);
      });
      opts.signal.addEventListener('abort', fail);
      // A machine without a process refuses the connection. An address without a machine is silent.
      const failsAfterMs = machine !== undefined && !listens ? 1 : requestTimeoutMs;
      this.#space.time.schedule(failsAfterMs, () => this.#process.run(fail));
      if (opts.signal.aborted) fail();
      else if (listens) this.#wire.sendBytes(machine!, framed(kinds.request, number, bytes));
    });
  }

  /** Dials every link, also those without traffic. @returns the links */
  dialAll(): readonly TransportPeer[] {
    const others = [...this.#peers.values()].filter(({ id }) => id !== this.#self.id);
    for (const { id } of others) this.#dial(id);
    return others;
  }

  close(): Promise<void> {
    this.#handler = undefined;
    return this.#wire.close();
  }

  #onExchange(machine: NodeId, frame: Uint8Array, body: Uint8Array): void {
    const number = new DataView(frame.buffer, frame.byteOffset).getUint32(1);
    if (frame[0] === kinds.response) {
      this.#requests.get(number)?.(body);
      return;
    }
    const { name } = this.#space.transports.get(machine)!.#self;
    const response = this.#handler?.onRequest?.({ name, credential: 'cluster' }, body);
    if (response !== undefined) this.#wire.sendBytes(machine, framed(kinds.response, number, response));
  }

  #listener(machine: NodeId | undefined): AddressTransport | undefined {
    const other = this.#space.transports.get(machine ?? 0);
    return other !== undefined && other.#handler !== undefined ? other : undefined;
  }

  /** The link over which a machine's frames arrive, if its process is listed here. */
  #linkFrom(machine: NodeId): NodeId | undefined {
    const { id, name } = this.#space.transports.get(machine)!.#self;
    return this.#peers.get(id)?.name === name ? id : undefined;
  }

  /** The machine at the other end of a link, if the handshake succeeds. */
  #dial(link: NodeId): NodeId | undefined {
    const peer = this.#peers.get(link);
    if (peer === undefined || this.#handler === undefined) return undefined;
    const machine = this.#space.machines.get(peer.address);
    const other = this.#listener(machine);
    if (other === undefined) this.#refuse(link, machine === undefined ? 'no-answer' : 'refused');
    else if (this.#linkFrom(machine!) !== link) this.#refuse(link, 'misdirected');
    else if (other.#linkFrom(this.#machine) === undefined) this.#refuse(link, 'other-list');
    else {
      this.#report(link, 'healthy');
      return machine;
    }
    return undefined;
  }

  #report(link: NodeId, state: LinkFaultReason | 'healthy'): void {
    if (!this.#space.reportsLinks || this.#states.get(link) === state) return;
    this.#states.set(link, state);
    const fault = state === 'healthy' ? undefined : { reason: state, detail: state };
    this.#process.turns.defer(() => this.#handler?.onLink?.(link, fault));
  }

  /** Reports a failed dial once, however many messages it affects. */
  #refuse(link: NodeId, fault: LinkFaultReason): void {
    const reason = fault === 'refused' ? fault : 'unreachable';
    this.#report(link, fault);
    if (this.#refusals.has(link)) return;
    this.#refusals.add(link);
    this.#space.time.schedule(1, () => {
      this.#refusals.delete(link);
      if (this.#peers.has(link)) this.#handler?.onUnreachable(link, reason);
    });
  }
}

const noResponse = new Error('no response');

function framed(kind: number, number: number, bytes: Uint8Array): Uint8Array {
  const frame = new Uint8Array(headBytes + bytes.length);
  frame[0] = kind;
  new DataView(frame.buffer).setUint32(1, number);
  frame.set(bytes, headBytes);
  return frame;
}
