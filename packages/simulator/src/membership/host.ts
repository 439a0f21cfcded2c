import type { SimMachine } from '../sim-storage.js';

/** A machine with a peer's configuration. A restart reads the configuration again. */
export interface Host {
  /** Identifies the machine in reports. It is also the peer's name, unless the peer reuses another's. */
  readonly label: string;
  readonly machine: SimMachine;
  readonly name: string;
  url: string;
  /** `cluster.peers`. Only static founders have entries. */
  readonly peers: Readonly<Record<string, string>>;
  /** `cluster.join`. */
  join: readonly string[] | undefined;
  readonly learner: boolean;
  readonly zone: string | undefined;
  /** The machine and its disk are gone for good. */
  gone: boolean;
  /** The last entry that its latest process has applied. */
  applied: number;
  /** After a rollback: its disk counts as lost under this incarnation until it has applied beyond this index. */
  rolledBack: { readonly incarnation: string; readonly index: number } | undefined;
}

/** The incarnation of the host's data directory, once it has one. */
export function incarnationOf(host: Host): string | undefined {
  return host.gone ? undefined : host.machine.identity?.incarnation;
}

/** Whether the host's options would bootstrap a cluster of one on an empty disk. */
export function bootstrapsAlone({ peers, join }: Host): boolean {
  return Object.keys(peers).length === 1 && join === undefined;
}
