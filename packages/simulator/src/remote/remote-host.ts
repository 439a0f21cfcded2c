import { RemoteEngine, type ClientPorts, type MemberLink } from '@coterie/client';
import type { ProcessTime, SeededRandom, VirtualTime } from '@coterie/raft/testing';
import type { ClientHost } from '../clients/client-host.js';

export interface RemoteHostOptions {
  readonly time: VirtualTime;
  readonly random: SeededRandom;
  readonly urls: readonly string[];
  readonly idleTimeoutMs: number;
  readonly dial: (host: RemoteHost, url: string, signal: AbortSignal) => Promise<MemberLink>;
  readonly report: (problem: string) => void;
}

/** One run of a remote client's process, which has the cluster's `Kv` but no replica. */
export class RemoteHost implements ClientHost {
  readonly name: string;
  readonly process: ProcessTime;
  readonly engine: RemoteEngine;
  readonly applied = undefined;
  #dead = false;
  #stopped = false;

  constructor(name: string, { time, random, urls, idleTimeoutMs, dial, report }: RemoteHostOptions) {
    this.name = name;
    this.process = time.process(() => this.#dead);
    // The client logs errors of its background work and continues, but a broken invariant must fail the seed.
    const log = ({ error }: { readonly error?: unknown }): void => {
      if (typeof error === 'string' && error.startsWith('InvariantError')) report(`${name}: ${error}`);
    };
    const ports: ClientPorts = {
      clock: this.process.clock,
      scheduler: this.process.turns,
      random: () => random.next(),
      logger: { debug: log, info: log, warn: log, error: log },
      dial: (url, signal) => dial(this, url, signal),
      lasting: () => undefined,
    };
    this.engine = new RemoteEngine(ports, { urls, requestTimeoutMs: 10_000, idleTimeoutMs });
  }

  get dead(): boolean {
    return this.#dead;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** Closes the client, which rejects its open reads. */
  close(timeoutMs: number): Promise<void> {
    this.#stopped = true;
    return this.engine.close(timeoutMs);
  }

  die(): void {
    this.#dead = true;
  }
}
