import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import type { Streams } from '../../src/index.js';

const tickMs = 4;
/** Capacity that a late tick may make up for. An idle link saves none. */
const catchUpMs = 50;
/** Connections take turns with pieces of this size, so a bulk transfer does not starve the others. */
const pieceBytes = 4096;
/** A socket must buffer what the fastest link sends in one tick. */
const buffered = { highWaterMark: 256 * 1024 };

/** One direction of a host's link, which all its connections share. */
interface Capacity {
  readonly bytesPerMs: number;
  credit: number;
  bytes: number;
}

interface Host {
  readonly up: Capacity;
  readonly down: Capacity;
  readonly name: string;
  port?: number;
}

/** One direction of a connection. Data that has no capacity yet stays in the socket, which gives backpressure. */
interface Flow {
  readonly from: Socket;
  readonly to: Socket;
  readonly path: readonly Capacity[];
  readonly delayed: boolean;
  readonly inTransit: { readonly dueMs: number; readonly data: Buffer }[];
}

/**
 * A TCP proxy on loopback with a delay, and a bandwidth per host and direction. Hosts dial through `streams`, because a
 * proxy cannot otherwise know whose uplink a connection uses. Create it first in a test, so that it closes last.
 */
export class ShapedNetwork {
  roundTripMs: number;
  /** The connections that these hosts dial have no delay. */
  readonly nearby = new Set<string>();
  readonly #mbitOf: (host: string) => number;
  readonly #hosts = new Map<string, Host>();
  readonly #flows = new Set<Flow>();
  readonly #sockets: Socket[] = [];
  #tickedMs = performance.now();

  constructor(roundTripMs: number, mbitOf: (host: string) => number) {
    this.roundTripMs = roundTripMs;
    this.#mbitOf = mbitOf;
    const timer = setInterval(() => this.#tick(), tickMs);
    onTestFinished(() => {
      clearInterval(timer);
      for (const socket of this.#sockets) socket.destroy();
    });
  }

  /** What all hosts have sent so far. */
  get bytes(): number {
    return [...this.#hosts.values()].reduce((sum, { up }) => sum + up.bytes, 0);
  }

  /** The network as the host at `ws://NAME` sees it. */
  at(name: string): Streams {
    return {
      dial: (url) => this.#dial(this.#host(name), this.#host(url.hostname)),
      listen: async (accept) => {
        const server = createServer(accept);
        this.#host(name).port = await listen(server);
        return server;
      },
    };
  }

  #host(name: string): Host {
    const capacity = (): Capacity => ({ bytesPerMs: this.#mbitOf(name) * 125, credit: 0, bytes: 0 });
    if (!this.#hosts.has(name)) this.#hosts.set(name, { name, up: capacity(), down: capacity() });
    return this.#hosts.get(name)!;
  }

  async #dial(source: Host, target: Host): Promise<Socket> {
    if (target.port === undefined) throw Object.assign(new Error('no listener'), { code: 'ECONNREFUSED' });
    const far = this.#own(connect({ ...buffered, port: target.port, host: '127.0.0.1' }));
    await once(far, 'connect');
    const delayed = !this.nearby.has(source.name);
    const proxy = createServer(buffered, (near) => {
      proxy.close();
      this.#flows.add({ from: this.#own(near), to: far, path: [source.up, target.down], delayed, inTransit: [] });
      this.#flows.add({ from: far, to: near, path: [target.up, source.down], delayed, inTransit: [] });
    });
    return this.#own(connect(await listen(proxy), '127.0.0.1'));
  }

  #own(socket: Socket): Socket {
    this.#sockets.push(socket);
    return socket.setNoDelay(true).on('error', () => undefined);
  }

  #tick(): void {
    const nowMs = performance.now();
    const elapsedMs = Math.min(catchUpMs, nowMs - this.#tickedMs);
    this.#tickedMs = nowMs;
    for (const { up, down } of this.#hosts.values())
      for (const each of [up, down]) each.credit = Math.min(0, each.credit) + elapsedMs * each.bytesPerMs;
    // A flow that has sent goes to the end of the set, where this loop visits it again.
    for (const flow of this.#flows) if (this.#send(flow, nowMs) && this.#flows.delete(flow)) this.#flows.add(flow);
    for (const flow of this.#flows) this.#deliver(flow, nowMs);
  }

  #send({ from, path, delayed, inTransit }: Flow, nowMs: number): boolean {
    if (path.some(({ credit }) => credit <= 0)) return false;
    const data = from.read(Math.min(pieceBytes, from.readableLength)) as Buffer | null;
    if (data === null) return false;
    for (const capacity of path) {
      capacity.credit -= data.length;
      capacity.bytes += data.length;
    }
    inTransit.push({ dueMs: nowMs + (delayed ? this.roundTripMs / 2 : 0), data });
    return true;
  }

  #deliver(flow: Flow, nowMs: number): void {
    const { from, to, inTransit } = flow;
    const due: Buffer[] = [];
    while (inTransit.length > 0 && inTransit[0]!.dueMs <= nowMs) due.push(inTransit.shift()!.data);
    if (due.length > 0 && to.writable) to.write(Buffer.concat(due));
    if (!from.destroyed || inTransit.length > 0) return;
    this.#flows.delete(flow);
    to.destroySoon();
  }
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}
