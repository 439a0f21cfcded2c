import { once } from 'node:events';
import net from 'node:net';

/** Timers err by a millisecond, so the end of each delay is slept in slices, with a poll of the sockets in between. */
const slicedMs = 2;
const sliceMs = 0.2;
const sleeper = new Int32Array(new SharedArrayBuffer(4));

/** TCP proxies on loopback that delay each direction by half a round trip. They run in the suite's idle process. */
export class DelayingProxies {
  readonly #oneWayMs: number;
  readonly #servers: net.Server[] = [];
  /** In the order of their due times. The members' own windows bound it. */
  readonly #queue: { readonly dueMs: number; readonly deliver: () => void }[] = [];

  constructor(rttMs = 0) {
    this.#oneWayMs = rttMs / 2;
  }

  /** @returns the port to dial instead of `target`: `spare`, or `target` itself without a delay */
  async front(target: number, spare: number): Promise<number> {
    if (this.#oneWayMs === 0) return target;
    const server = net.createServer((near) => {
      const far = net.connect(target, '127.0.0.1');
      this.#forward(near, far);
      this.#forward(far, near);
    });
    this.#servers.push(server);
    // A cluster that fails to start must not keep the process alive.
    await once(server.listen(spare, '127.0.0.1').unref(), 'listening');
    return spare;
  }

  /** Open connections end with their members. */
  close(): void {
    for (const server of this.#servers) server.close();
  }

  #forward(from: net.Socket, to: net.Socket): void {
    from.setNoDelay();
    from.on('data', (chunk) => this.#delay(() => to.write(chunk)));
    from.on('close', () => this.#delay(() => to.destroySoon()));
    // A `close` follows, which the other end sees.
    from.on('error', () => undefined);
  }

  #delay(deliver: () => void): void {
    this.#queue.push({ dueMs: performance.now() + this.#oneWayMs, deliver });
    if (this.#queue.length === 1) setImmediate(() => this.#run());
  }

  #run(): void {
    const queue = this.#queue;
    const leftMs = queue[0]!.dueMs - performance.now();
    if (leftMs > slicedMs) {
      setTimeout(() => this.#run(), leftMs - slicedMs);
      return;
    }
    if (leftMs > 0) Atomics.wait(sleeper, 0, 0, Math.min(leftMs, sliceMs));
    while (queue.length > 0 && queue[0]!.dueMs <= performance.now()) queue.shift()!.deliver();
    if (queue.length > 0) setImmediate(() => this.#run());
  }
}
