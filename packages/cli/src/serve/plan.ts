import { invalid } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { PeerOptions } from '@coterie/peer';
import type { StandIn } from '@coterie/peer/parts';
import type { EtcdOptions } from '@coterie/etcd-gateway';
import { parseAddress, parseEndpoint } from './addresses.js';
import { withConsole, type HttpPlan } from './console-plan.js';
import { planGateways } from './etcd-gateways.js';
import { checkToken, etcdPlacement } from './etcd-placement.js';
import { checkEtcdFlags, isEtcdCommand, quotaBytesOf, refuseEtcdData, withEtcdTuning } from './etcd-tuning.js';
import { peerOptionsOf } from './peer-options.js';
import { certificateFiles, ownPlacement } from './placement.js';
import type { Settings } from './settings.js';
import { standInPlanOf } from './stand-in.js';

/** Everything that `serve` starts. */
export interface Plan {
  readonly peer: PeerOptions;
  /** Set if an existing member runs without its application. */
  readonly standIn: StandIn | undefined;
  readonly http: readonly HttpPlan[];
  readonly gateways: readonly EtcdOptions[];
  /** The store-wide quota. 0 leaves it unchanged. */
  readonly quotaBytes: number;
}

/** Turns settings into options, before anything is created. @throws CoterieError ERR_INVALID_ARGUMENT */
export async function planOf(settings: Settings, logger: Logger): Promise<Plan> {
  checkEtcdFlags(settings, logger);
  const stored = await standInPlanOf(settings, logger);
  const peer = stored?.peer ?? (await configuredPeer(settings, logger));
  const gateways = planGateways(settings, peer, logger);
  const http = httpOf(settings, peer, logger);
  const plan = { peer, standIn: stored?.standIn, gateways, http, quotaBytes: quotaBytesOf(settings) };
  if (peer.listen?.tls === 'secret') refuseUnusedFiles(settings, plan);
  if (isEtcdCommand(settings)) await checkToken(settings, peer);
  return plan;
}

async function configuredPeer(settings: Settings, logger: Logger): Promise<PeerOptions> {
  const placement = await (isEtcdCommand(settings) ? etcdPlacement(settings, logger) : ownPlacement(settings));
  refuseEtcdData(settings, placement.dataDir);
  return withEtcdTuning(settings, await peerOptionsOf(settings, placement));
}

/** An ignored CA would admit callers without the certificate that the operator meant to require. */
function refuseUnusedFiles(settings: Settings, { http, gateways }: Plan): void {
  const hasTls = ({ tls }: { readonly tls?: unknown }): boolean => tls !== undefined;
  // The HTTP listener never asks for a client certificate, and the gateway prefers --trusted-ca-file.
  const ca = gateways.some(hasTls) ? (settings.first('trusted-ca-file') ?? 'ca-file') : undefined;
  const unused =
    ([...http, ...gateways].some(hasTls) ? undefined : settings.first('cert-file', 'key-file')) ??
    (['ca-file', 'trusted-ca-file'] as const).find((name) => name !== ca && settings.has(name));
  if (unused === undefined) return;
  const why = `${settings.origin('tls')} replaces certificates on the member's port`;
  throw invalid(settings.origin(unused), `is used by no listener, because ${why}: remove one of the two`);
}

function httpOf(settings: Settings, peer: PeerOptions, logger: Logger): Plan['http'] {
  const [origin, etcdOrigin] = [settings.origin('http'), settings.origin('listen-metrics-urls')];
  const own = settings.list('http')?.map((each): HttpPlan => {
    if (!/^https?:\/\//i.test(each)) return { origin, address: parseAddress(origin, each) };
    const { tls, ...address } = parseEndpoint(origin, each);
    if (!tls) return { origin, address };
    const files = certificateFiles(settings, 'cert-file', 'key-file', 'ca-file');
    if (files === undefined) throw invalid('--cert-file', `and --key-file are required for ${each}`);
    return { origin, address, tls: files };
  });
  const ofEtcd = settings.list('listen-metrics-urls')?.map((url) => {
    const { tls, ...address } = parseEndpoint(etcdOrigin, url);
    if (tls) throw invalid(etcdOrigin, 'must use http://; an https:// client URL also serves /metrics');
    return { origin: etcdOrigin, address };
  });
  return [...withConsole(settings, peer, own ?? [], logger), ...(ofEtcd ?? [])];
}
