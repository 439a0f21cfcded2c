import { invalid } from '@coterie/errors';
import { isPlainObject, type Logger } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import type { Peer, PeerOptions } from '@coterie/peer';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { etcdFlags, unsupported } from './etcd-flags.js';
import type { Setting, Settings } from './settings.js';
import { hasOwnAddresses } from './sources.js';

/** Whether this is an etcd start command, to which etcd's defaults apply. */
export function isEtcdCommand(settings: Settings): boolean {
  return !hasOwnAddresses(settings) && hasEtcdSettings(settings);
}

/** Whether any setting is one of etcd's. */
export function hasEtcdSettings(settings: Settings): boolean {
  const ofEtcd = ([name, { origin }]: readonly [string, Setting]): boolean =>
    Object.hasOwn(etcdFlags, name) || unsupported(name) !== undefined || origin.startsWith('ETCD_');
  return [...settings.all].some(ofEtcd);
}

/** Warns of each etcd flag that has no effect. @throws CoterieError ERR_INVALID_ARGUMENT if it cannot be ignored */
export function checkEtcdFlags(settings: Settings, logger: Logger): void {
  for (const [name, { origin, value }] of settings.all) {
    const treatment = unsupported(name);
    if (treatment === undefined) continue;
    // Generated commands and files spell out the defaults.
    const off = /^(?:false|f|0|off|\*|\[\]|"")$/i.test(typeof value === 'string' ? value : JSON.stringify(value));
    if (!treatment.refuse) logger.warn({}, `${origin} is ignored: ${treatment.reason}`);
    else if (!off) throw invalid(origin, `is not supported: ${treatment.reason}`);
  }
  const limits = { 'max-txn-ops': replicatedLimits.txnOps, 'max-request-bytes': replicatedLimits.commandBytes };
  for (const name of ['max-txn-ops', 'max-request-bytes'] as const)
    if ((settings.number(name) ?? 0) > limits[name])
      logger.warn({}, `${settings.origin(name)} is ignored for writes: their limit is fixed at ${limits[name]}`);
  const address = settings.first('listen-peer-urls', 'initial-advertise-peer-urls', 'initial-cluster');
  const own = settings.first('listen', 'advertise', 'peers', 'join', 'dns');
  if (address !== undefined && own !== undefined)
    throw invalid(
      settings.origin(address),
      `cannot be combined with ${settings.origin(own)}: give the members' addresses in one of the two styles`,
    );
}

/**
 * A member would start empty beside etcd's files, as if the data were lost.
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function refuseEtcdData(settings: Settings, dataDir: string): void {
  if (existsSync(join(dataDir, 'member', 'snap')) || existsSync(join(dataDir, 'member', 'wal')))
    throw invalid(
      settings.origin('data-dir'),
      `${dataDir} contains etcd's data, which has another format: use a new directory, and copy the keys with etcdctl make-mirror`,
    );
}

/** Applies the compaction and transaction flags. @throws CoterieError ERR_INVALID_ARGUMENT */
export function withEtcdTuning(settings: Settings, options: PeerOptions): PeerOptions {
  if (options.limits !== undefined && !isPlainObject(options.limits)) return options;
  const mode = settings.choice('auto-compaction-mode', ['periodic', 'revision']) ?? 'periodic';
  const name = 'auto-compaction-retention';
  const retention = mode === 'revision' ? settings.number(name) : settings.duration(name, 'h');
  const [historyRevisions, historyMs] = mode === 'revision' ? [retention, 1] : [1, retention];
  const txnOps = Math.min(settings.number('max-txn-ops') || Infinity, replicatedLimits.txnOps);
  const limits = { txnOps, ...(retention ? { historyRevisions, historyMs } : {}), ...options.limits };
  const never = retention === 0 || (retention === undefined && isEtcdCommand(settings));
  return { ...options, limits, ...(never ? { autoCompact: false } : {}) };
}

/** The store-wide quota, or 0 to leave it unchanged. As in etcd, a negative value means no limit. */
export function quotaBytesOf(settings: Settings): number {
  const name = 'quota-backend-bytes';
  return /^-[1-9]\d*$/.test(settings.text(name) ?? '') ? Number.MAX_SAFE_INTEGER : (settings.number(name) ?? 0);
}

/** Sets the store-wide quota, which is replicated: the member that started last decides. */
export async function applyQuota(peer: Peer, bytes: number): Promise<void> {
  if (bytes === 0 || peer.status().quotas[0]?.bytes === bytes) return;
  await peer.quotas.set({ bytes });
}
