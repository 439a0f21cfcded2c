import type { FlagSpec } from './flags.js';

const url = { takes: 'URL,…', list: true } as const;
const file = { takes: 'FILE' } as const;

/** etcd's flags that have an effect, apart from those that `serveFlags` has under the same name. */
export const etcdFlags = {
  'config-file': file,
  'listen-client-urls': url,
  'advertise-client-urls': url,
  'listen-peer-urls': url,
  'initial-advertise-peer-urls': url,
  'initial-cluster': { takes: 'NAME=URL,…', list: true },
  'initial-cluster-token': { takes: 'ID' },
  'initial-cluster-state': { takes: 'new|existing' },
  'listen-metrics-urls': url,
  'trusted-ca-file': file,
  'client-cert-auth': {},
  'peer-cert-file': file,
  'peer-key-file': file,
  'peer-trusted-ca-file': file,
  'peer-client-cert-auth': {},
  cors: url,
  'quota-backend-bytes': { takes: 'N' },
  'auto-compaction-mode': { takes: 'periodic|revision' },
  'auto-compaction-retention': { takes: 'TIME|N' },
  'max-request-bytes': { takes: 'N' },
  'max-txn-ops': { takes: 'N' },
  'watch-progress-notify-interval': { takes: 'TIME' },
  'experimental-watch-progress-notify-interval': { takes: 'TIME' },
  debug: {},
} as const satisfies Record<string, Partial<FlagSpec>>;

/** The flags of `serveFlags` that etcd has too, so that they also have an `ETCD_*` variable. */
export const sharedFlags = [
  ...['name', 'data-dir', 'cert-file', 'key-file', 'election-timeout', 'heartbeat-interval', 'log-level'],
  'log-format',
];

const each = (reason: string, names: string): (readonly [string, string])[] =>
  names.split(/\s+/).map((name) => [name, reason]);

const internal = "it tunes etcd's own implementation";

/** Flags that are accepted with a warning, and why they have no effect. */
const ignored: ReadonlyMap<string, string> = new Map([
  ...each(
    internal,
    `snapshot-count snapshot-catchup-entries max-snapshots max-wals backend-batch-interval backend-batch-limit
    backend-bbolt-freelist-type initial-election-tick-advance compaction-batch-limit compaction-sleep-interval
    grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout max-concurrent-streams max-learners
    socket-reuse-port socket-reuse-address raft-read-timeout raft-write-timeout bcrypt-cost auth-token auth-token-ttl
    warning-apply-duration warning-unary-request-duration feature-gates metrics enable-pprof memory-mlock
    self-signed-cert-validity discovery-fallback discovery-proxy discovery-srv-name v2-deprecation proxy-failure-wait
    proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout downgrade-check-time
    bootstrap-defrag-threshold-megabytes enable-distributed-tracing distributed-tracing-address
    distributed-tracing-service-name distributed-tracing-instance-id distributed-tracing-sampling-rate`,
  ),
  ...each(
    'this is always on',
    'pre-vote strict-reconfig-check enable-grpc-gateway corrupt-check-time compact-hash-check-time',
  ),
  ...each(
    'logs go to standard error',
    'logger log-outputs log-output log-package-levels enable-log-rotation log-rotation-config-json',
  ),
  ...each("Node.js's defaults apply; see its --tls-* options", 'cipher-suites tls-min-version tls-max-version'),
  ['peer-skip-client-san-verification', "a member's certificate must have its name or host in the SAN"],
  ['wal-dir', 'the log is stored in the data directory'],
  ['enable-v2', 'only the v3 API is served'],
  ['unsafe-no-fsync', 'writes are always synced'],
]);

/** Flags that cannot be ignored, because the member would be less secure or would form the wrong cluster. */
const refused: ReadonlyMap<string, string> = new Map([
  ...each('create certificates as in docs/operations/security.md, or use http:// URLs', 'auto-tls peer-auto-tls'),
  ...each('revocation lists are not checked; replace the CA instead', 'client-crl-file peer-crl-file'),
  ...each(
    "a member's certificate must have its name or host in the SAN; use a CA that signs only for this cluster",
    'peer-cert-allowed-cn peer-cert-allowed-hostname',
  ),
  ...each(
    'a member uses one certificate in both directions; give it the server and client key usages',
    'peer-client-cert-file peer-client-key-file client-cert-file client-key-file',
  ),
  ...each('use --initial-cluster, or --dns with --expect', 'discovery discovery-token discovery-endpoints'),
  ['discovery-srv', 'use --dns _etcd-server._tcp.DOMAIN with --expect N'],
  ['client-cert-allowed-hostname', "list the allowed names under 'clients' in a --config file"],
  ['host-whitelist', "the Host header is not filtered; require credentials with 'clients' in a --config file"],
  ['listen-client-http-urls', 'each of --listen-client-urls serves both gRPC and JSON'],
  ['force-new-cluster', "run 'coterie recover --data-dir DIR' once, then start without this flag"],
  ['proxy', 'run a non-voting member with --join and --learner instead'],
]);

/** The names of all flags that are ignored or refused. */
export const unsupportedFlags: readonly string[] = [...ignored.keys(), ...refused.keys()];

/** How an etcd flag without an equivalent is treated. Undefined for any other name. */
export function unsupported(name: string): { readonly refuse: boolean; readonly reason: string } | undefined {
  if (Object.hasOwn(etcdFlags, name)) return undefined;
  const reason = refused.get(name) ?? ignored.get(name) ?? (name.startsWith('experimental-') ? internal : undefined);
  return reason === undefined ? undefined : { refuse: refused.has(name), reason };
}
