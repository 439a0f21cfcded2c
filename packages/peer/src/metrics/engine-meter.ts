import { describeLag } from '@coterie/system';
import { hasCode } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { Clock, Transport } from '@coterie/raft';
import type { MemorySizes } from '@coterie/store';
import { WsTransport } from '@coterie/transport-ws';
import type { PeerStatus } from '../api/engine.js';
import type { PeerMetrics } from '../api/metrics.js';
import { slowMs } from '../network/peer-problems.js';
import type { Replica } from '../replica/replica.js';
import { BackupMeter } from './backup-meter.js';
import { CallMeter } from './call-meter.js';
import { describe, sample, type Readings } from './catalog.js';
import { isRunning, replicaGauges, stateGauges, transportGauges } from './gauges.js';
import type { Watched } from './lasting-trouble.js';
import { RaftMeter } from './raft-meter.js';
import { StatusLog } from './status-log.js';
import { DiskMeter } from './system-disk.js';
import { EventLoopMeter, probeMs } from './system-event-loop.js';

/** Calls that wait this long for the disk may time out on other members, which cannot measure it. */
const stuckDiskMs = 5_000;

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
 * engine works without it, and the simulator runs none.
 */
export class EngineMeter {
  readonly calls = new CallMeter();
  readonly backups: BackupMeter = new BackupMeter();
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

  /** Runs the periodic measurements until the peer stops. */
  watch(peer: Watched): void {
    let [responsiveMs, leaderlessMs] = [0, 0];
    this.#eventLoop.start((lateMs) => {
      this.log.tick();
      const status = peer.status();
      const diskMs = probeMs * this.raft.probeDisk(isRunning(status) && status.noSpace === undefined);
      peer.problems.waited(status.name, 'disk', diskMs);
      peer.problems.waited(status.name, 'loop', lateMs);
      // A pong that waits for this event loop says nothing about its link.
      responsiveMs = lateMs < probeMs ? responsiveMs + probeMs : 0;
      for (const { name, pingWaitMs = 0 } of this.#transport instanceof WsTransport ? this.#transport.status() : [])
        peer.problems.waited(name, 'link', Math.min(pingWaitMs, responsiveMs));
      // A leadership transfer or a quick election does no harm.
      leaderlessMs = status.state === 'no-quorum' ? leaderlessMs + probeMs + lateMs : 0;
      if (leaderlessMs > slowMs || diskMs >= stuckDiskMs) peer.problems.showWaits();
    });
    this.calls.onFailure = (error) => this.#explain(error, peer);
    void peer.stopped.then(() => this.#eventLoop.stop());
  }

  async read(): Promise<Readings> {
    const counted = { ...this.calls.read(), ...this.raft.read(), ...this.#eventLoop.read() };
    return { ...counted, ...transportGauges(this.#transport), ...(await this.#disk?.read()) };
  }

  /** Adds the recent waits and the member's lag to a timeout. */
  #explain(error: unknown, peer: Watched): void {
    const timedOut = hasCode(error, 'ERR_TIMEOUT') || hasCode(error, 'ERR_NO_LEADER');
    // A write that times out before it is sent has the second code.
    if (!timedOut && !(hasCode(error, 'ERR_OVERLOADED') && error.reason === 'deadline')) return;
    const { name } = peer.status();
    if (timedOut) {
      peer.problems.waited(name, 'loop', this.#eventLoop.lateMs);
      peer.problems.showWaits();
      append(error, peer.problems.describeWaits());
    }
    const lagEntries = peer.lag?.() ?? 0;
    if (lagEntries > 0) append(Object.assign(error, { lagEntries }), `; ${describeLag(name, lagEntries)}`);
  }
}

/** Changes the error in place: a new one would cost every write another promise. */
function append(error: Error, text: string): void {
  const { message, stack = '' } = error;
  if (message.includes(text)) return;
  Object.assign(error, { message: message + text, stack: stack.replace(message, () => message + text) });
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
  others?: Readings,
): Promise<PeerMetrics> {
  const gauges = { ...stateGauges(status), ...(replica && isRunning(status) ? replicaGauges(status, replica) : {}) };
  const budget = memory && isRunning(status) ? { coterie_memory_budget_bytes: [sample(memory.memoryBytes)] } : {};
  const [counted, backups] = await Promise.all([
    meter?.read(),
    replica && isRunning(status) ? meter?.backups.read(replica) : {},
  ]);
  return {
    clusterId,
    peer: status.name,
    metrics: describe({ ...gauges, ...budget, ...counted, ...backups, ...others }),
  };
}
