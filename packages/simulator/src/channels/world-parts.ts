import type { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import type { Network } from '../capacities/shaped-transport.js';
import type { SimCounts } from '../sim-counts.js';
import type { ChannelParameters } from './draw-channels.js';
import type { Host, HostProcess } from './host.js';
import type { Ledger } from './ledger.js';
import type { LinkFaults } from './link-faults.js';
import type { Usage } from './usage.js';

/** What the transports, connections and handles of a process need from their world. */
export interface WorldParts extends Network {
  readonly time: VirtualTime;
  readonly random: SeededRandom;
  readonly drawn: ChannelParameters;
  readonly counts: SimCounts;
  readonly links: LinkFaults;
  readonly usage: Usage;
  readonly ledger: Ledger;
  report(problem: string): void;
  sleep(ms: number, within?: HostProcess): Promise<void>;
  hostAt(url: string): Host | undefined;
}
