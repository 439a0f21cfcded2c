import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Message, NodeId, SnapshotMeta } from '../core/messages.js';
import type { SnapshotSink } from '../ports/snapshot-store.js';
import type {
  Transport,
  TransportCaller,
  TransportHandler,
  TransportPeer,
  UnreachableReason,
} from '../ports/transport.js';

/** Creates the transport under test for one end. If it listens, it does so at `self.address`. */
export type MakeTransport = (self: TransportPeer) => Promise<Transport>;

type Dial = (url: URL) => Duplex | Promise<Duplex>;

/** A timeout in ms that detects hangs. It is not a speed requirement. */
const marginMs = 10_000;
const pollMs = 10;
/** Another process may take the chosen port before the start. A broken transport fails every attempt. */
const startAttempts = 3;

let lastId = 0;

/** A transport, and a record of the calls to its handler. */
export class TransportEnd {
  readonly self: TransportPeer;
  readonly transport: Transport;
  readonly messages: { readonly from: NodeId; readonly message: Message }[] = [];
  readonly bytes: { readonly from: NodeId; readonly bytes: Uint8Array }[] = [];
  readonly callers: TransportCaller[] = [];
  readonly unreachable: NodeId[] = [];
  /** The reasons for `unreachable`. */
  readonly reasons: (UnreachableReason | undefined)[] = [];
  /** Answers `onSnapshot`; without one every snapshot is refused. */
  receiveSnapshot: ((meta: SnapshotMeta, signal: AbortSignal) => Promise<SnapshotSink>) | undefined;

  constructor(self: TransportPeer, transport: Transport) {
    this.self = self;
    this.transport = transport;
  }

  get handler(): TransportHandler {
    return {
      self: this.self,
      clusterId: 'transport-suite',
      onMessages: (from, messages) => {
        for (const message of messages) this.messages.push({ from, message });
      },
      onBytes: (from, bytes) => void this.bytes.push({ from, bytes: new Uint8Array(bytes) }),
      onSnapshot: (_from, meta, { signal }) =>
        this.receiveSnapshot?.(meta, signal) ?? Promise.reject(new Error('this end takes no snapshots')),
      onRequest: (caller, bytes) => {
        this.callers.push(caller);
        return Uint8Array.from(bytes).reverse();
      },
      onUnreachable: (id, reason) => {
        this.unreachable.push(id);
        this.reasons.push(reason);
      },
    };
  }

  /** The contexts of the heartbeats received from `from`, in order of arrival. */
  beatsFrom(from: TransportEnd): number[] {
    const beats: number[] = [];
    for (const { from: id, message } of this.messages) {
      if (id === from.self.id && message.type === 'heartbeat') beats.push(message.context);
    }
    return beats;
  }
}

/** The ends of one test, which are closed together. */
export class TransportEnds {
  readonly #make: MakeTransport;
  readonly #dial: Dial | undefined;
  readonly #opened: Transport[] = [];

  /** @param dial replaces TCP */
  constructor(make: MakeTransport, dial?: Dial) {
    this.#make = make;
    this.#dial = dial;
  }

  get usesTcp(): boolean {
    return this.#dial === undefined;
  }

  /** A peer that is not running, at an address where nothing listens. */
  async absent(): Promise<TransportPeer> {
    const id = ++lastId;
    if (this.#dial !== undefined) return { id, name: `end-${id}`, address: `ws://end-${id}.invalid` };
    const free = await occupyPort();
    await free.release();
    return { id, name: `end-${id}`, address: `ws://127.0.0.1:${free.port}` };
  }

  /** A raw connection. Undefined if the transport has no TCP port and there is no `dial`. */
  async connect(address: string): Promise<Duplex | undefined> {
    const url = new URL(address);
    if (this.#dial !== undefined) return this.#dial(url);
    const socket = connect(Number(url.port), '127.0.0.1');
    return (await rejects(once(socket, 'connect'))) ? undefined : socket;
  }

  /** Listens at a free address. On a network other than TCP, only another transport can do that. */
  async occupy(address: string): Promise<{ release(): Promise<unknown> }> {
    if (this.#dial === undefined) return occupyPort(Number(new URL(address).port));
    const { transport, handler } = await this.make({ ...(await this.absent()), address });
    await settles('start', transport.start(handler));
    return { release: () => transport.close() };
  }

  /** A transport that has not started yet. */
  async make(self: TransportPeer): Promise<TransportEnd> {
    const transport = await this.#make(self);
    this.#opened.push(transport);
    return new TransportEnd(self, transport);
  }

  async open(): Promise<TransportEnd> {
    for (let attempt = 1; ; attempt++) {
      const end = await this.make(await this.absent());
      try {
        await end.transport.start(end.handler);
        return end;
      } catch (error) {
        if (attempt === startAttempts) throw error;
        await end.transport.close();
      }
    }
  }

  /** Two ends that list each other and have exchanged messages. */
  async pair(): Promise<readonly [TransportEnd, TransportEnd]> {
    const [a, b] = [await this.open(), await this.open()];
    a.transport.setPeers([b.self]);
    b.transport.setPeers([a.self]);
    await heard(a, b);
    await heard(b, a);
    return [a, b];
  }

  async close(): Promise<void> {
    await Promise.all(this.#opened.map((transport) => transport.close()));
  }
}

export function beat(from: TransportEnd, to: TransportPeer, context: number): Message {
  return { type: 'heartbeat', group: 0, from: from.self.id, to: to.id, term: 1, commit: 0, context };
}

/** Sends until one message arrives, because a transport may drop messages while it connects. Then clears the record. */
export async function heard(from: TransportEnd, to: TransportEnd): Promise<void> {
  const before = to.beatsFrom(from).length;
  await until(`${to.self.name} hears ${from.self.name}`, () => {
    from.transport.send(to.self.id, [beat(from, to.self, 0)]);
    return to.beatsFrom(from).length > before;
  });
  await quiet(to);
}

/** Waits until nothing has arrived for a while, then clears the received messages. */
export async function quiet(end: TransportEnd): Promise<void> {
  for (let seen = -1; seen !== end.messages.length;) {
    seen = end.messages.length;
    await pause(5 * pollMs);
  }
  end.messages.length = 0;
}

/** @throws Error when `holds` is still false after `expectedMs` and the margin */
export async function until(what: string, holds: () => boolean, expectedMs = 0): Promise<void> {
  const limitMs = expectedMs + marginMs;
  for (let waited = 0; !holds(); waited += pollMs) {
    if (waited >= limitMs) throw new Error(`waited ${limitMs} ms in vain: ${what}`);
    await pause(pollMs);
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms));
}

/** Awaits a promise with a timeout, so that a hung transport fails its test instead of blocking the run. */
export async function settles<T>(what: string, promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`waited ${marginMs} ms in vain: ${what}`)), marginMs);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Whether a promise rejects. */
export const rejects = (promise: Promise<unknown>): Promise<boolean> =>
  promise.then(
    () => false,
    () => true,
  );

/** Listens on a port of loopback, by default on any free one. */
async function occupyPort(port = 0): Promise<{ readonly port: number; release(): Promise<unknown> }> {
  const server = createServer().listen({ port, host: '127.0.0.1', exclusive: true });
  await once(server, 'listening');
  return { port: (server.address() as AddressInfo).port, release: () => once(server.close(), 'close') };
}
