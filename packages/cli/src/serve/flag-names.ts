import { CoterieError } from '@coterie/errors';
import type { SettingName, Settings } from './settings.js';

/** The settings behind each option of `openPeer`: Coterie's, then etcd's. */
const settingsOfOption: Readonly<Record<string, readonly [SettingName, ...SettingName[]]>> = {
  'cluster.id': ['cluster', 'initial-cluster-token'],
  'cluster.peers': ['peers', 'initial-cluster'],
  'cluster.join': ['join', 'initial-cluster'],
  'cluster.dns': ['dns'],
  'cluster.dnsServers': ['dns-servers'],
  'cluster.expect': ['expect'],
  'cluster.learner': ['learner'],
  'cluster.secret': ['secret-file', 'secret'],
  'cluster.insecure': ['insecure'],
  'cluster.lenient': ['lenient'],
  'listen.host': ['listen', 'listen-peer-urls'],
  'listen.port': ['listen', 'listen-peer-urls'],
  'listen.tls': ['cert-file', 'peer-cert-file', 'tls'],
  'autopilot.voters': ['voters', 'autopilot'],
  'autopilot.minVoters': ['min-voters', 'autopilot'],
  'autopilot.deadAfterMs': ['dead-after', 'autopilot'],
  'keep.last': ['backup-keep-last'],
  encryptTo: ['backup-encrypt-to'],
  dataDir: ['data-dir'],
  electionTimeoutMs: ['election-timeout'],
  heartbeatMs: ['heartbeat-interval'],
  leaderPriority: ['leader-priority'],
  memoryBytes: ['memory-bytes'],
  featureLevelMax: ['feature-level-max'],
};

/** Rewrites a message of the library, so that it names what the user has typed. */
export function inTermsOfFlags(message: string, settings: Settings): string {
  const options = Object.keys(settingsOfOption).join('|').replaceAll('.', '\\.');
  return message
    .replace(/^(name|advertise|zone) /, (_, name: SettingName) => `${settings.origin(name)} `)
    .replace(/^(to|schedule) (?=must|is)/, (_, name: 'to' | 'schedule') => `${settings.origin(`backup-${name}`)} `)
    .replace(
      new RegExp(`(?<![\\w/.-])(${options})(?!\\w)(?:\\.([\\w.-]+))?`, 'g'),
      (_, option: string, key?: string) => {
        const names = settingsOfOption[option]!;
        const origin = settings.origin(names.findLast((name) => settings.has(name)) ?? names[0]);
        return key === undefined ? origin : `${origin} (${key})`;
      },
    );
}

/** The same error, with a message that names flags. */
export function withFlagNames(error: unknown, settings: Settings): unknown {
  if (error instanceof CoterieError) error.message = inTermsOfFlags(error.message, settings);
  return error;
}
