import { invalid } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import type { PeerOptions } from '@coterie/peer';
import { readSecretFile } from '../input.js';
import type { Placement } from './placement.js';
import type { SettingName, Settings } from './settings.js';

/** The options of `openPeer`, which validates them. @throws CoterieError ERR_INVALID_ARGUMENT */
export async function peerOptionsOf(settings: Settings, placement: Placement): Promise<PeerOptions> {
  const { clusterId: id, listen, tls, peers, join, ...identity } = placement;
  const cluster = defined({
    id,
    peers,
    join,
    dns: settings.text('dns'),
    expect: settings.number('expect'),
    dnsServers: settings.list('dns-servers'),
    learner: settings.boolean('learner'),
    secret: await secretsOf(settings),
    insecure: settings.boolean('insecure'),
    lenient: settings.boolean('lenient'),
  });
  const options = defined({
    ...identity,
    cluster,
    listen: { ...listen, tls, origins: settings.list('origins') },
    zone: settings.text('zone'),
    thread: settings.boolean('thread'),
    autopilot: autopilotOf(settings),
    clients: await clientsOf(settings),
    limits: settings.raw('limits'),
    memoryBytes: settings.number('memory-bytes'),
    electionTimeoutMs: settings.duration('election-timeout', 'ms'),
    heartbeatMs: settings.duration('heartbeat-interval', 'ms'),
    requestTimeoutMs: settings.duration('request-timeout-ms', 'ms'),
    closeTimeoutMs: settings.duration('close-timeout-ms', 'ms'),
    leaderPriority: settings.number('leader-priority'),
    featureLevelMax: settings.number('feature-level-max'),
    leaseReads: settings.boolean('lease-reads'),
    leaseDriftPercent: settings.number('lease-drift-percent'),
  });
  return options as unknown as PeerOptions;
}

function defined(fields: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

function autopilotOf(settings: Settings): unknown {
  const given = settings.raw('autopilot');
  const on = isPlainObject(given) ? given : settings.boolean('autopilot');
  const tuning = defined({
    voters: settings.number('voters'),
    minVoters: settings.number('min-voters'),
    deadAfterMs: settings.duration('dead-after'),
  });
  if (on === false || Object.keys(tuning).length === 0) return on;
  return { ...(isPlainObject(on) ? on : {}), ...tuning };
}

async function secretsOf(settings: Settings): Promise<unknown> {
  const read = async (file: SettingName, text: SettingName): Promise<unknown> =>
    settings.first(file, text) === file
      ? readSecretFile(settings.origin(file), settings.text(file)!)
      : settings.raw(text);
  const [secret, old] = [await read('secret-file', 'secret'), await read('old-secret-file', 'old-secret')];
  if (old === undefined) return secret;
  if (secret === undefined) throw invalid('--secret-file', 'or COTERIE_SECRET is required beside the old secret');
  return [secret, old].flat();
}

/** Replaces each account's `secretFile` by its content, so that the configuration file needs no secrets. */
async function clientsOf(settings: Settings): Promise<unknown> {
  const clients = settings.raw('clients');
  if (!isPlainObject(clients)) return clients;
  const accounts = Object.entries(clients).map(async ([name, account]) => {
    if (!isPlainObject(account)) return [name, account] as const;
    const key = 'secret-file' in account ? 'secret-file' : 'secretFile';
    const { [key]: secretFile, ...rest } = account;
    if (secretFile === undefined) return [name, account] as const;
    const argument = `clients.${name}.${key}`;
    if (typeof secretFile !== 'string' || 'secret' in rest) throw invalid(argument, 'must be a path, without secret');
    return [name, { ...rest, secret: await readSecretFile(argument, secretFile) }] as const;
  });
  return Object.fromEntries(await Promise.all(accounts));
}
