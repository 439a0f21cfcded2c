import type { OptionSpec } from '../options.js';

/** A setting of `coterie serve`. */
export interface FlagSpec extends OptionSpec {
  /** The value is a comma-separated list, and a repeated flag extends it. */
  readonly list?: true;
}

/** Each of these is also a `COTERIE_*` variable and a key of the configuration file. */
export const serveFlags = {
  config: { takes: 'FILE', about: 'read settings and client accounts from a JSON or YAML file' },
  name: { takes: 'NAME', about: 'unique, stable member name (default: default)' },
  'data-dir': { takes: 'DIR', about: 'data directory (default: NAME.coterie)' },
  listen: { takes: 'HOST:PORT', about: 'address for members and clients (default: 127.0.0.1:7001, or from --peers)' },
  advertise: { takes: 'URL', about: 'address that others dial (default: from --peers or --listen)' },
  cluster: { takes: 'ID', about: 'cluster id (default: default)' },
  peers: { takes: 'NAME=URL,…', list: true, about: 'the initial members, including this one' },
  join: { takes: 'URL,…', list: true, about: 'join a running cluster through these members' },
  dns: { takes: 'NAME', about: 'find members through SRV records, or through the A/AAAA records of HOST:PORT' },
  expect: { takes: 'N', about: 'with --dns, bootstrap a cluster once N members are found' },
  'dns-servers': { takes: 'IP:PORT,…', list: true, about: "DNS servers to use instead of the system's" },
  learner: { about: 'join as a non-voting member' },
  zone: { takes: 'ZONE', about: 'failure domain; autopilot spreads the voters over zones' },
  autopilot: { about: 'replace dead voters automatically (default: on with --dns; --autopilot=false)' },
  voters: { takes: 'N', about: 'number of voters that autopilot keeps' },
  'min-voters': { takes: 'N', about: 'number of voters that autopilot never goes below' },
  'dead-after': { takes: 'TIME', about: 'how long a member can be silent before autopilot replaces it' },
  http: { takes: 'HOST:PORT', list: true, about: 'serve /metrics, /livez and /readyz; https://HOST:PORT for TLS' },
  console: { about: 'serve the web console at /console/ on the --http address' },
  'console-read-only': { about: 'refuse all changes through the console' },
  'console-hosts': { takes: 'NAME,…', list: true, about: 'host names at which the console is reached without TLS' },
  'backup-to': { takes: 'DEST', about: 'back up to s3://BUCKET/FOLDER, or to a directory that all members share' },
  'backup-schedule': { takes: 'CRON', about: 'when to back up (default: every hour)' },
  'backup-keep-last': { takes: 'N', about: 'keep the N newest backups (default without either rule: 24)' },
  'backup-keep-daily': { takes: 'N', about: 'keep one backup for each of N days (default without either rule: 30)' },
  'backup-encrypt-to': { takes: 'KEY,…', list: true, about: 'encrypt backups to these age public keys' },
  'secret-file': { takes: 'FILE', about: 'file with the cluster secret (default: the secret in COTERIE_SECRET)' },
  'old-secret-file': { takes: 'FILE', about: 'second secret during a rotation (default: COTERIE_OLD_SECRET)' },
  tls: { takes: 'secret', about: "TLS for the member's port with the secret and no certificates" },
  'cert-file': { takes: 'FILE', about: 'TLS certificate, PEM' },
  'key-file': { takes: 'FILE', about: 'TLS private key, PEM' },
  'ca-file': { takes: 'FILE', about: 'CA certificates, PEM; enables mutual TLS' },
  insecure: { about: 'allow addresses beyond loopback without TLS or authentication' },
  lenient: { about: 'accept unsecured members while a running cluster is being secured' },
  'election-timeout': { takes: 'TIME', about: 'time without a leader before an election (default: 1s)' },
  'heartbeat-interval': { takes: 'TIME', about: 'default: a tenth of the election timeout' },
  'leader-priority': { takes: 'N', about: '0 to 100; the member with the highest is preferred as leader' },
  'memory-bytes': {
    takes: 'N',
    about: 'memory for caches and buffers (default: an eighth of the limit, 64 to 512 MiB)',
  },
  'feature-level-max': { takes: 'N', about: 'hold the feature level, so that an upgrade can be rolled back' },
  thread: { about: 'run the engine in a worker thread, apart from the HTTP and etcd listeners' },
  'split-deletes': { about: 'let the etcd API delete a large range in several revisions, not atomically' },
  'log-level': { takes: 'LEVEL', about: 'debug, info (default), warn or error' },
  'log-format': { takes: 'FORMAT', about: 'text (default on a terminal) or json' },
} as const satisfies Record<string, FlagSpec>;

/** Settings without a flag, because other users can see a process's arguments. */
export const secretSettings = ['secret', 'old-secret'] as const;

/** Options of `openPeer` that only the configuration file can set. */
export const fileSettings = [
  ...(['clients', 'limits', 'origins', 'lease-reads', 'lease-drift-percent'] as const),
  ...(['request-timeout-ms', 'close-timeout-ms'] as const),
] as const;

/** `data-dir` becomes `dataDir`. */
export const camelCase = (name: string): string => name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
