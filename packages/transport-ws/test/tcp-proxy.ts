import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';

/** A proxy between two ends. A test can freeze it (connections stay open, but no data passes) or cut it (reset). */
export class TcpProxy {
  readonly #server: Server;
  readonly #pairs = new Set<readonly [Socket, Socket]>();
  #frozen = false;
  /** Connections taken so far. */
  connections = 0;
  /** Bytes passed from the dialler to the listener. */
  forwarded = 0;
  /** Bytes passed back. */
  returned = 0;
  /** Awaited after each chunk from the dialler, to simulate a slow link. */
  afterChunk: (() => Promise<void>) | undefined;
  /** Called with the running total. */
  onForward: ((total: number) => void) | undefined;

  constructor(targetPort: number) {
    this.#server = createServer((near) => {
      this.connections++;
      const far = connect(targetPort, '127.0.0.1');
      const pair = [near, far] as const;
      this.#pairs.add(pair);
      this.#pass(near, far, true);
      this.#pass(far, near, false);
    });
  }

  async listen(): Promise<number> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return (this.#server.address() as AddressInfo).port;
  }

  freeze(): void {
    this.#frozen = true;
    for (const socket of [...this.#pairs].flat()) socket.pause();
  }

  thaw(): void {
    this.#frozen = false;
    for (const socket of [...this.#pairs].flat()) socket.resume();
  }

  /** The present connections pass nothing more, not even their end. New ones work. */
  abandon(): void {
    for (const socket of [...this.#pairs].flat()) socket.removeAllListeners('data').removeAllListeners('close').pause();
  }

  cut(): void {
    for (const socket of [...this.#pairs].flat()) socket.resetAndDestroy();
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const socket of [...this.#pairs].flat()) socket.destroy();
    await closed;
  }

  #pass(from: Socket, to: Socket, counted: boolean): void {
    from.on('error', () => undefined);
    // The proxy must add no delay. With Nagle's algorithm a ping may wait 40 ms for a delayed acknowledgement.
    to.setNoDelay(true);
    if (this.#frozen) from.pause();
    from.on('data', (chunk: Buffer) => {
      if (counted) this.forwarded += chunk.length;
      else this.returned += chunk.length;
      to.write(chunk);
      if (counted) this.onForward?.(this.forwarded);
      if (!counted || this.afterChunk === undefined) return;
      from.pause();
      void this.afterChunk().then(() => from.resume());
    });
    from.on('close', () => to.destroy());
  }
}
