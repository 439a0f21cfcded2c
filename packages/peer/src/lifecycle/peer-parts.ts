import type { Logger } from '@coterie/kv';
import type { MvccLimits } from '@coterie/kv/commands';
import type { HistoryLimits } from '@coterie/mvcc/parts';
import type { CoreConfig, NodeOptions, Observer, RaftNotice, Transport } from '@coterie/raft';
import type { MemorySizes } from '@coterie/store';
import type { PeerStorage } from '../data-dir/storage.js';
import type { DiscoveryParts } from '../discovery/discovery.js';
import type { IntegrityOptions } from '../integrity/integrity-monitor.js';
import type { MembershipPolicy } from '../membership/membership-policy.js';
import type { EngineMeter } from '../metrics/engine-meter.js';
import type { AutopilotSettings } from '../options/autopilot-options.js';
import type { StandIn } from '../options/stand-in.js';
import type { SystemPorts } from '../replica/replica.js';

/** The configuration and dependencies of a `PeerEngine`. */
export interface PeerParts {
  readonly name: string;
  readonly clusterId: string;
  /** The address that others dial; empty for a solo peer. */
  readonly url: string;
  /** The static list; a solo peer's has one name. Empty if there is none. */
  readonly peers: Readonly<Record<string, string>>;
  /**
   * Returns the current addresses at which members may be found. With it, an empty directory never bootstraps the
   * cluster of the static list.
   */
  readonly join?: (() => readonly string[]) | undefined;
  /** Finds members through DNS or a discovery service, and bootstraps if there are none. It replaces `join`. */
  readonly discovery?: DiscoveryParts | undefined;
  /** Joins as a learner, and stays one. */
  readonly learner?: boolean | undefined;
  readonly zone?: string | undefined;
  /** A joining member is dropped after this long without progress. Default 60,000. */
  readonly joinTimeoutMs?: number | undefined;
  /** The names of remote clients, which must not become members. */
  readonly clientNames?: readonly string[] | undefined;
  /** Default: every learner that may vote is promoted. */
  readonly policy?: MembershipPolicy | undefined;
  /** Undefined if autopilot is off. `policy` takes precedence. */
  readonly autopilot?: AutopilotSettings | undefined;
  /** Set while the member runs without its application. */
  readonly standIn?: StandIn | undefined;
  readonly ports: SystemPorts;
  readonly storage: PeerStorage;
  /** Carries messages between links. Omitted for a solo peer. */
  readonly transport?: Transport;
  readonly options: NodeOptions;
  /** Limits of the core that differ from its defaults. */
  readonly core?: Partial<CoreConfig>;
  readonly limits: Partial<MvccLimits>;
  readonly history: HistoryLimits;
  /** Default: a scrub once a day, and hashes every 1,024 entries. */
  readonly integrity?: IntegrityOptions;
  /** The highest feature level that this build supports. */
  readonly featureLevel: number;
  /** The level that the cluster does not rise above while this member is in it. Default: `featureLevel`. */
  readonly featureLevelMax?: number;
  /** The lowest level at which calls are served. Default 9. Only tests lower it, to write the logs of old releases. */
  readonly servedLevel?: number;
  /** Without it, the member does not warn of a memory shortage. */
  readonly memory?: MemorySizes;
  readonly requestTimeoutMs: number;
  /** Whether a queued write without its own timeout keeps waiting while earlier writes complete. Default false. */
  readonly patient?: boolean;
  readonly closeTimeoutMs: number;
  readonly logger: Logger;
  /** Receives the Raft node's events, for tests and monitoring. Must not throw. */
  readonly observer?: Observer;
  readonly notices?: (notice: RaftNotice) => void;
  /** Counts calls and logs status changes. */
  readonly meter?: EngineMeter;
}

/** The highest feature level that a member accepts: its build's, capped by `featureLevelMax`. */
export function supportedLevel({ featureLevel, featureLevelMax }: PeerParts): number {
  return Math.min(featureLevel, featureLevelMax ?? featureLevel);
}
