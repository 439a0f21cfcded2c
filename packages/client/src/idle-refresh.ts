import type { MemberFinder } from './member-finder.js';
import type { ClientPorts } from './ports.js';

/** The member list is read at intervals of `idleTimeoutMs`, within these bounds. */
const intervalMs = { min: 1_000, max: 30_000 };

/**
 * Keeps a disconnected client's addresses current, with a brief connection at intervals. Otherwise every member that it
 * knows could be replaced while it is idle.
 */
export class IdleRefresh {
  readonly #ports: ClientPorts;
  readonly #finder: MemberFinder;
  readonly #intervalMs: number;
  #timer: unknown;
  #running = false;

  constructor(ports: ClientPorts, finder: MemberFinder, idleTimeoutMs: number) {
    this.#ports = ports;
    this.#finder = finder;
    this.#intervalMs = Math.min(intervalMs.max, Math.max(intervalMs.min, idleTimeoutMs));
  }

  start(): void {
    // Jitter spreads out the clients that lost the same member.
    const everyMs = Math.ceil(this.#intervalMs * (1 - this.#ports.random() / 4));
    this.#timer ??= this.#ports.clock.setInterval(() => void this.#refresh(), everyMs);
  }

  stop(): void {
    if (this.#timer !== undefined) this.#ports.clock.clearInterval(this.#timer);
    this.#timer = undefined;
  }

  async #refresh(): Promise<void> {
    if (this.#running) return;
    this.#running = true;
    const found = await this.#finder.first(this.#finder.candidates(), 'refresh');
    this.#running = false;
    found?.link.close();
    // If it was stopped meanwhile, the client has a connection with newer reports.
    if (found?.report !== undefined && this.#timer !== undefined) this.#finder.learn(found.report, found.link.url);
  }
}
