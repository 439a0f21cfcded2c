import type { Logger } from '@coterie/kv';
import type { MvccLimits } from '@coterie/kv/commands';
import type { HistoryLimits } from '@coterie/mvcc';
import type { CoreConfig, NodeOptions, Observer, Transport } from '@coterie/raft';
import type { PeerStorage } from '../data-dir/storage.js';
import type { IntegrityOptions } from '../integrity/integrity-monitor.js';
import type { SystemPorts } from '../replica/replica.js';

/** Everything a `PeerEngine` stands on. */
export interface PeerParts {
  readonly name: string;
  readonly clusterId: string;
  /** The address that others dial; empty for a solo peer. */
  readonly url: string;
  /** The static list; a solo peer's has one name. */
  readonly peers: Readonly<Record<string, string>>;
  readonly ports: SystemPorts;
  readonly storage: PeerStorage;
  /** Between links. Left out: a peer that has no others. */
  readonly transport?: Transport;
  readonly options: NodeOptions;
  /** Limits of the core that differ from its defaults. */
  readonly core?: Partial<CoreConfig>;
  readonly limits: Partial<MvccLimits>;
  readonly history: HistoryLimits;
  /** Default: {@link defaultScrubOptions}, and hashes every 1,024 entries. */
  readonly integrity?: IntegrityOptions;
  /** The highest feature level that this build takes part in. */
  readonly featureLevel: number;
  /** The level that the cluster does not rise above while this member is in it. Default: `featureLevel`. */
  readonly featureLevelMax?: number;
  readonly requestTimeoutMs: number;
  /** Whether writes that set no time wait for room for as long as others get some. Default false. */
  readonly patient?: boolean;
  readonly closeTimeoutMs: number;
  readonly logger: Logger;
  /** Told what the raft node tells, for tests and observation. Must not throw. */
  readonly observer?: Observer;
}

/** The highest feature level that a member takes part in: what its build knows, or less where that is held. */
export function supportedLevel({ featureLevel, featureLevelMax }: PeerParts): number {
  return Math.min(featureLevel, featureLevelMax ?? featureLevel);
}
