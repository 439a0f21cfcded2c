import type { ConsoleOptions } from '@coterie/console';
import { invalid } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { PeerOptions } from '@coterie/peer';
import { isLoopback } from '@coterie/transport-ws/parts';
import type { CertificateFiles } from '@coterie/transport-ws';
import { parseUrl } from '@coterie/system';
import { hostAndPort, type Address } from './addresses.js';
import { security } from './etcd-gateways.js';
import type { Settings } from './settings.js';

export const consolePath = '/console';

/** An address for monitoring, which may also serve the console. */
export interface HttpPlan {
  readonly origin: string;
  readonly address: Address;
  readonly tls?: CertificateFiles | undefined;
  readonly console?: ConsoleOptions | undefined;
}

/**
 * Adds the console to each `--http` address on which it is safe. The others still serve probes and metrics.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if it is safe on none
 */
export function withConsole(
  settings: Settings,
  peer: PeerOptions,
  http: readonly HttpPlan[],
  logger: Logger,
): readonly HttpPlan[] {
  const origin = settings.origin('console');
  if (settings.boolean('console') !== true) {
    const stray = settings.first('console-read-only', 'console-hosts');
    if (stray !== undefined && !settings.has('console')) throw invalid(settings.origin(stray), 'needs --console');
    return http;
  }
  if (http.length === 0) throw invalid(origin, 'needs an address, such as --http 127.0.0.1:9001');
  const badHost = settings
    .list('console-hosts')
    ?.find((each) => /[/\\?#@*\s]/.test(each) || !parseUrl(`http://${each}`));
  if (badHost !== undefined)
    throw invalid(settings.origin('console-hosts'), `must list host names such as ops.example.com, not '${badHost}'`);
  const signsIn =
    peer.cluster.secret !== undefined || Object.values(peer.clients ?? {}).some((each) => each?.secret !== undefined);
  const refusals = http.map((each) => whyUnsafe(settings, each, signsIn));
  if (!refusals.includes(undefined)) throw invalid(origin, refusals[0]!);
  for (const refusal of refusals)
    if (refusal !== undefined) logger.info({}, `${origin} skips an address: it ${refusal}`);
  const options: ConsoleOptions = {
    prefix: consolePath,
    open: !signsIn,
    insecure: settings.boolean('insecure'),
    readOnly: settings.boolean('console-read-only'),
    hosts: settings.list('console-hosts'),
  };
  return http.map((each, at) => (refusals[at] === undefined ? { ...each, console: options } : each));
}

function whyUnsafe(settings: Settings, { address, tls }: HttpPlan, signsIn: boolean): string | undefined {
  const [local, where] = [isLoopback(address.host), hostAndPort(address)];
  if (signsIn) {
    if (local || tls !== undefined || settings.boolean('insecure') === true) return undefined;
    return `would carry secrets beyond this machine without TLS on ${where}: use --http https://${where}, or --insecure`;
  }
  const secured = settings.first(...security);
  if (local && secured === undefined) return undefined;
  const why = local ? `although ${settings.origin(secured!)} is set` : 'from beyond this machine';
  return `would give every visitor of ${where} full access ${why}: set --secret-file, or add 'clients' with secrets to a --config file`;
}
