import type { Logger } from '@coterie/kv';
import type { Clock, Transport } from '@coterie/raft';
import type { CertificateFiles, ListenOnStreams, WsTransportOptions } from '@coterie/transport-ws';
import type { Server as HttpServer } from 'node:http';
import type { Server as HttpsServer } from 'node:https';
import type { SecureContextOptions } from 'node:tls';
import type { AutopilotOptions } from './autopilot-options.js';
import type { ClientAccount } from './client-accounts.js';
import type { DiscoveryService } from './discovery-options.js';
import type { PeerLimitsOption } from './peer-limits-option.js';

interface ClusterBase {
  /** The cluster's name. Peers with another id are refused. */
  id: string;
  /**
   * The shared secret that authenticates peers, at least 16 characters long, or 32 with `listen.tls: 'secret'`. It is
   * never transmitted. List two during rotation.
   */
  secret?: string | readonly string[] | undefined;
  /**
   * Also accepts peers without TLS or the secret, for securing a running cluster (`docs/operations/security.md`).
   * Default false.
   */
  lenient?: boolean | undefined;
  /** Allows non-loopback addresses without TLS or without a secret. Default false. */
  insecure?: boolean | undefined;
  /** With `dns` or `discovery`: the number of founders, 1 to 9. Without it, the peer only joins an existing cluster. */
  expect?: number | undefined;
  /** With `dns`: the DNS servers to use instead of the system's, as IP addresses with optional ports. */
  dnsServers?: readonly string[] | undefined;
  /** The same as {@link PeerOptions.learner}. */
  learner?: boolean | undefined;
}

/**
 * The cluster to belong to: a static list (`peers`), the addresses of members to join through (`join`), a DNS name
 * (`dns`), a discovery service (`discovery`), or a single peer (`solo`). With `join`, also beside `peers`, an empty
 * data directory never bootstraps a cluster. See `docs/operations/cluster-formation.md` for `dns` and `discovery`.
 */
export type ClusterOptions = ClusterBase &
  (
    | {
        peers: Readonly<Record<string, string>>;
        join?: readonly string[] | undefined;
        dns?: undefined;
        discovery?: undefined;
        solo?: undefined;
      }
    | { join: readonly string[]; peers?: undefined; dns?: undefined; discovery?: undefined; solo?: undefined }
    | { dns: string; peers?: undefined; join?: undefined; discovery?: undefined; solo?: undefined }
    | { discovery: DiscoveryService; peers?: undefined; join?: undefined; dns?: undefined; solo?: undefined }
    | { solo: true; peers?: undefined; join?: undefined; dns?: undefined; discovery?: undefined }
  );

interface ListenBase {
  /**
   * `'secret'` encrypts connections without certificates, and `cluster.secret` authenticates both ends.
   *
   * Otherwise the certificate and key, as PEM (`cert`, `key`) or as files that can be renewed (`certFile`, `keyFile`).
   * `ca` or `caFile` enables mutual TLS: both ends must present a certificate from that authority.
   *
   * With `server`, these settings apply to outgoing connections. Incoming connections are asked for a certificate only
   * if the server was created with `requestCert`.
   */
  tls?: (SecureContextOptions & CertificateFiles) | 'secret' | undefined;
  /** Browser origins that may connect, such as `https://app.example`. Default: none. */
  origins?: readonly string[] | undefined;
  /** The transport's limits, such as `maxClients`. See `docs/reference/limits.md`. */
  limits?: WsTransportOptions['limits'];
}

/** Where the peer listens: on its own port, on a path of the application's server, or on its streams. */
export type ListenOptions = ListenBase &
  (
    | { port: number; host?: string | undefined; server?: undefined; path?: undefined; streams?: undefined }
    | { server: HttpServer | HttpsServer; path: string; port?: undefined; host?: undefined; streams?: undefined }
    | (ListenOnStreams & { server?: undefined; path?: undefined; port?: undefined; host?: undefined })
  );

/** Options of a peer whose engine runs in a worker thread. See `docs/operations/engine-thread.md`. */
export interface ThreadOptions {
  /**
   * The path or `file:` URL of `coterie/engine-worker`, from the same version of Coterie. It is needed only if a
   * bundler has hidden that file.
   */
  workerFile?: string | URL | undefined;
}

/** Options of {@link openPeer}. `undefined` selects the default. */
export interface PeerOptions extends PeerLimitsOption {
  /** The member's name. It must be unique in the cluster and stable across restarts. */
  name: string;
  /** The data directory. With `':memory:'`, all data is in memory, and a restart wipes this member. */
  dataDir: string;
  listen?: ListenOptions | undefined;
  /** A custom transport, used instead of `listen`. */
  transport?: Transport | undefined;
  /** The address that other peers dial. Default: this peer's URL in `cluster.peers`, or else from `listen`. */
  advertise?: string | undefined;
  /** Joins as a learner, and is not promoted automatically. A learner has all data but does not vote. Default false. */
  learner?: boolean | undefined;
  /** The member's failure domain, such as an availability zone. It is shown in `members.list()`. */
  zone?: string | undefined;
  cluster: ClusterOptions;
  /**
   * Named remote clients and their permissions. Must be identical on all members. A client without a name authenticates
   * like a peer and has full access. See `docs/guides/clients.md`.
   */
  clients?: Readonly<Record<string, ClientAccount>> | undefined;
  /** The leader's heartbeat interval, in ms. Default: a tenth of `electionTimeoutMs`. */
  heartbeatMs?: number | undefined;
  /** A follower campaigns after one to two of these timeouts without a leader, in ms. Default 1,000. */
  electionTimeoutMs?: number | undefined;
  /**
   * Enables lease reads: while the leader holds a valid lease, reads with `consistency: 'lease'` need no round trip.
   * Default false.
   *
   * This assumes that clocks run at about the same rate and never pause, as they can on suspend or in a paused virtual
   * machine (see `docs/internals/adr/0005-leases-and-preference.md`). Before you disable it or shorten the election
   * timeout, keep the peer stopped for the old election timeout.
   */
  leaseReads?: boolean | undefined;
  /** The tolerated clock rate difference between peers for `leaseReads`, in percent. Default 10. */
  leaseDriftPercent?: number | undefined;
  /** A healthy, caught-up peer with a higher priority is preferred as leader. Default 0, at most 100. */
  leaderPriority?: number | undefined;
  /**
   * The default `timeoutMs` of reads and writes. Default 10,000. If this option is unset, the timeout of a queued write
   * restarts whenever a write ahead of it completes.
   */
  requestTimeoutMs?: number | undefined;
  /** `close()` always resolves within this many ms. Default 5,000. */
  closeTimeoutMs?: number | undefined;
  /**
   * Caps the feature level so that an upgrade can be rolled back (`docs/operations/upgrading.md`). The cluster does not
   * rise above the lowest `featureLevelMax` of its members. A level already reached is never lowered. Default: the
   * newest level that this build supports.
   */
  featureLevelMax?: number | undefined;
  /**
   * Whether this peer compacts old history while it leads. Default true. With `false` on every member, history grows
   * until `compact()` is called, as in etcd.
   */
  autoCompact?: boolean | undefined;
  /**
   * Runs Raft, the store and the network in a worker thread, so that a blocked event loop does not stall the cluster.
   * Default false. See `docs/operations/engine-thread.md`.
   */
  thread?: boolean | ThreadOptions | undefined;
  /**
   * The memory for caches and buffers, at least 64 MiB (`docs/operations/sizing.md`). Default: an eighth of the
   * container's limit or the machine's memory, from 64 to 512 MiB.
   */
  memoryBytes?: number | undefined;
  /** Without a logger, problems that need an operator become process warnings. `false` turns those off. */
  logger?: Logger | false | undefined;
  clock?: Clock | undefined;
  /**
   * Maintains the set of voters, and removes dead members (`docs/operations/cluster-formation.md`). Default: on with
   * `cluster.dns` and `cluster.discovery`, otherwise off.
   */
  autopilot?: boolean | AutopilotOptions | undefined;
}

/**
 * Options of {@link openPeer} that all replicas can share, with `cluster.dns`, `cluster.discovery` or `cluster.join`.
 */
export interface ReplicaOptions extends Omit<PeerOptions, 'name'> {
  /** Default: the name in `dataDir`, or else the host name followed by the listening address and port. */
  name?: string | undefined;
  cluster: ClusterOptions & { peers?: undefined; solo?: undefined };
}
