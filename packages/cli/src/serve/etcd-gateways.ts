import { hasCode, invalid } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { Peer, PeerOptions } from '@coterie/peer';
import { isLoopback } from '@coterie/transport-ws/parts';
import type { EtcdGateway, EtcdOptions } from '@coterie/etcd-gateway';
import { hostAndPort, parseEndpoint, type Endpoint } from './addresses.js';
import { isEtcdCommand } from './etcd-tuning.js';
import { certificateFiles } from './placement.js';
import type { SettingName, Settings } from './settings.js';

const defaultClientUrl = 'http://localhost:2379';

/** Settings that show that access is meant to be restricted. */
export const security: readonly SettingName[] = [
  ...(['secret', 'secret-file', 'clients', 'cert-file', 'ca-file', 'trusted-ca-file'] as const),
  ...(['peer-cert-file', 'peer-trusted-ca-file'] as const),
];

/**
 * The options of the etcd gateway on each client URL. They are checked before the member opens.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also if a URL would be neither protected nor explicitly open
 */
export function planGateways(settings: Settings, peer: PeerOptions, logger: Logger): readonly EtcdOptions[] {
  const origin = settings.origin('listen-client-urls');
  const urls = settings.list('listen-client-urls') ?? (isEtcdCommand(settings) ? [defaultClientUrl] : []);
  if (urls.length === 0 && settings.has('advertise-client-urls'))
    throw invalid(settings.origin('advertise-client-urls'), 'needs --listen-client-urls');
  // `localhost` and 127.0.0.1 are often both listed.
  const endpoints = new Map(urls.map((url) => parseEndpoint(origin, url)).map((each) => [JSON.stringify(each), each]));
  const tls = [...endpoints.values()].some((each) => each.tls) ? clientTls(settings) : undefined;
  const interval = settings.first('watch-progress-notify-interval', 'experimental-watch-progress-notify-interval');
  const shared = {
    insecure: settings.boolean('insecure'),
    splitDeletes: settings.boolean('split-deletes'),
    advertise: settings.list('advertise-client-urls'),
    origins: browserOrigins(settings, logger),
    limits: {
      requestBytes: settings.number('max-request-bytes') || undefined,
      progressIntervalMs: (interval && settings.duration(interval)) || undefined,
    },
  };
  return [...endpoints.values()].map((endpoint) => {
    const { host, port } = endpoint;
    const own = endpoint.tls ? tls : undefined;
    const open = isOpen(settings, endpoint, Object.keys(peer.clients ?? {}).length > 0, own?.caFile !== undefined);
    if (open && settings.boolean('insecure') === true)
      logger.warn({}, `every caller that reaches ${hostAndPort(endpoint)} has full access through the etcd API`);
    return { ...shared, host, port, tls: own, open };
  });
}

/** Whether callers need no credentials. `--insecure` never overrides accounts or a client CA. */
function isOpen(settings: Settings, endpoint: Endpoint, accounts: boolean, certificates: boolean): boolean {
  const origin = settings.origin('listen-client-urls');
  const url = `${endpoint.tls ? 'https' : 'http'}://${hostAndPort(endpoint)}`;
  const [local, insecure] = [isLoopback(endpoint.host), settings.boolean('insecure') === true];
  if (accounts && !endpoint.tls && !local && !insecure)
    throw invalid(origin, `${url} would carry passwords beyond this machine without TLS: use https://, or --insecure`);
  if (accounts || certificates) return false;
  const secured = settings.first(...security);
  if (insecure || (local && secured === undefined)) return true;
  const why = local ? `although ${settings.origin(secured!)} is set` : 'from beyond this machine';
  const remedies = "add 'clients' to a --config file, use https:// with --trusted-ca-file, or allow it with --insecure";
  throw invalid(origin, `${url} would give every caller full access ${why}: ${remedies}`);
}

function clientTls(settings: Settings): EtcdOptions['tls'] {
  const files = certificateFiles(settings, 'cert-file', 'key-file', settings.first('trusted-ca-file') ?? 'ca-file');
  if (files === undefined) throw invalid('--cert-file', 'and --key-file are required for an https:// client URL');
  if (settings.boolean('client-cert-auth') === true && files.caFile === undefined)
    throw invalid(settings.origin('client-cert-auth'), 'needs --trusted-ca-file');
  // As in etcd, a CA alone already requires client certificates.
  return { ...files, requireClientCert: files.caFile !== undefined };
}

function browserOrigins(settings: Settings, logger: Logger): readonly string[] | undefined {
  const origins = settings.list('cors');
  if (origins?.includes('*') !== true) return origins;
  logger.warn({}, `${settings.origin('cors')} '*' is ignored: list each origin whose pages may call the etcd API`);
  return origins.filter((each) => each !== '*');
}

const settingOfOption: Readonly<Record<string, SettingName>> = {
  advertise: 'advertise-client-urls',
  origins: 'cors',
  'limits.requestBytes': 'max-request-bytes',
  tls: 'cert-file',
  'tls.certFile': 'cert-file',
  'tls.keyFile': 'key-file',
  'tls.caFile': 'trusted-ca-file',
};

/** Loads the gateway, and starts one. @throws CoterieError ERR_LISTEN; ERR_INVALID_ARGUMENT that names the flag */
export async function openGateway(peer: Peer, options: EtcdOptions, settings: Settings): Promise<EtcdGateway> {
  const { serveEtcd } = await import('@coterie/etcd-gateway');
  try {
    return await serveEtcd(peer, options);
  } catch (error) {
    if (!hasCode(error, 'ERR_INVALID_ARGUMENT')) throw error;
    const { argument, message } = error;
    const name = settingOfOption[argument];
    throw name === undefined ? error : invalid(settings.origin(name), message.replace(`${argument} `, ''), error);
  }
}
