import { clearInterval, setInterval } from '@coterie/system';

interface Pingable {
  tick(missesMax: number): void;
}

/** One timer that pings all connections of a transport. */
export class Keepalive {
  readonly intervalMs: number;
  readonly #connections = new Set<Pingable>();
  readonly #timer: NodeJS.Timeout;

  constructor(intervalMs: number, missesMax: number, onTick?: () => void) {
    this.intervalMs = intervalMs;
    this.#timer = setInterval(() => {
      for (const connection of this.#connections) connection.tick(missesMax);
      onTick?.();
    }, intervalMs);
    // Only sockets keep the process alive: without one, there is nothing to ping.
    this.#timer.unref();
  }

  add(connection: Pingable): void {
    this.#connections.add(connection);
  }

  remove(connection: Pingable): void {
    this.#connections.delete(connection);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#connections.clear();
  }
}
