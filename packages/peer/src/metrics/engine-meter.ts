import type { Logger } from '@coterie/kv';
import type { Clock, Transport } from '@coterie/raft';
import type { MemorySizes } from '@coterie/store';
import type { PeerStatus } from '../api/engine.js';
import type { PeerMetrics } from '../api/metrics.js';
import type { Replica } from '../replica/replica.js';
import { CallMeter } from './call-meter.js';
import { describe, sample, type Readings } from './catalog.js';
import { isRunning, replicaGauges, stateGauges, transportGauges } from './gauges.js';
import { RaftMeter } from './raft-meter.js';
import { StatusLog } from './status-log.js';
import { DiskMeter } from './system-disk.js';
import { EventLoopMeter } from './system-event-loop.js';

/** The dependencies of an {@link EngineMeter}. */
export interface MeterParts {
  readonly clock: Clock;
  /** Must not throw. */
  readonly logger: Logger;
  readonly electionTimeoutMs: number;
  readonly dataDir: string | undefined;
  readonly transport: Transport | undefined;
}

/**
 * Observes one engine: counts its work and logs its changes. It outlives replicas, so counters survive a rebuild. An
 * engine behaves the same without it, and the simulator runs none.
 */
export class EngineMeter {
  readonly calls = new CallMeter();
  readonly raft: RaftMeter;
  readonly log: StatusLog;
  readonly #eventLoop = new EventLoopMeter();
  readonly #disk: DiskMeter | undefined;
  readonly #transport: Transport | undefined;

  constructor({ clock, logger, electionTimeoutMs, dataDir, transport }: MeterParts) {
    this.raft = new RaftMeter(clock);
    this.log = new StatusLog(logger, clock, electionTimeoutMs);
    this.#disk = dataDir === undefined ? undefined : new DiskMeter(dataDir);
    this.#transport = transport;
  }

  /** Runs the periodic measurements until `stopped` resolves. */
  runUntil(stopped: Promise<unknown>): void {
    this.#eventLoop.start(() => this.log.tick());
    void stopped.then(() => this.#eventLoop.stop());
  }

  async read(): Promise<Readings> {
    const counted = { ...this.calls.read(), ...this.raft.read(), ...this.#eventLoop.read() };
    return { ...counted, ...transportGauges(this.#transport), ...(await this.#disk?.read()) };
  }
}

/** Collects an engine's metrics. It never waits for other members or for a replica. */
export async function collectMetrics(
  {
    clusterId,
    meter,
    memory,
  }: { readonly clusterId: string; readonly meter?: EngineMeter; readonly memory?: MemorySizes },
  status: PeerStatus,
  replica: Replica | undefined,
): Promise<PeerMetrics> {
  const gauges = { ...stateGauges(status), ...(replica && isRunning(status) ? replicaGauges(status, replica) : {}) };
  const budget = memory && { coterie_memory_budget_bytes: [sample(memory.memoryBytes)] };
  return { clusterId, peer: status.name, metrics: describe({ ...gauges, ...budget, ...(await meter?.read()) }) };
}
