import fs from 'node:fs';
import { hasCode, invalid } from '@coterie/errors';
import { checkDirectory, placeOf, recipeMeterOf } from '@coterie/kv';
import { directoryError, diskPorts, type DataDirLock } from '@coterie/mvcc/parts';
import { preloadLevel } from '@coterie/store';
import { ensureWorkingDirectory } from '@coterie/system';
import type { Peer } from './api/peer.js';
import { preparePeer, type PreparedPeer } from './assembly/start-engine.js';
import { HostedMember } from './calls/hosted-member.js';
import { openPeerHandle } from './open-peer.js';
import type { PeerOptions, ReplicaOptions } from './options/peer-options.js';
import type { StandIn } from './options/stand-in.js';

type HostOptions = PeerOptions | ReplicaOptions;

/**
 * Validates the options of a shared peer, and creates its directory. In the result, `dataDir` is the real path.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option; ERR_STORAGE
 */
export async function prepareSharedPeer(given: PeerOptions | ReplicaOptions): Promise<PreparedPeer> {
  checkDirectory('dataDir', given.dataDir);
  if (given.listen?.server !== undefined)
    throw invalid('listen.server', 'cannot be shared, because the peer moves between processes: use listen.port');
  const prepared = await preparePeer(given);
  const { dataDir, transport } = prepared.options;
  if (transport !== undefined)
    throw invalid('transport', 'cannot be shared, because the peer moves between processes: use listen');
  // Now, so that a takeover does not have to wait for it.
  await preloadLevel();
  const { dir, files } = diskPorts(dataDir, undefined);
  try {
    // `mkdir` syncs the disk even if the directory exists. The process that hosts the peer does that anyway.
    if (!fs.existsSync(dir)) files.mkdir(dir);
    return { ...prepared, options: { ...prepared.options, dataDir: fs.realpathSync.native(dir) } };
  } catch (error) {
    throw directoryError(dir, error);
  }
}

/**
 * Opens a peer with a local socket, if the data directory is free. The lock comes first, so that only one of several
 * processes reads the directory and binds the port.
 *
 * @param meterOwner whose recipe meter the peer shares. Without one, the peer reports its recipes itself.
 * @returns undefined if the directory is in use, or `signal` has aborted
 * @throws CoterieError as `openPeer`, after releasing the lock
 */
export function tryHostPeer(options: HostOptions, signal: AbortSignal, meterOwner?: object): Promise<Peer | undefined> {
  return tryHost(options, { signal, meterOwner });
}

/** Like {@link tryHostPeer}, for a member that runs in place of its application. */
export function hostStandIn(options: HostOptions, standIn: StandIn): Promise<Peer | undefined> {
  return tryHost(options, { standIn });
}

async function tryHost(
  options: HostOptions,
  { signal, meterOwner, standIn }: { signal?: AbortSignal; meterOwner?: object | undefined; standIn?: StandIn },
): Promise<Peer | undefined> {
  const { dir, lock: locks } = diskPorts(options.dataDir, undefined);
  let lock: DataDirLock;
  try {
    locks!.check(dir);
    lock = await locks!.take(dir);
  } catch (error) {
    if (hasCode(error, 'ERR_DATA_DIR_IN_USE')) return undefined;
    throw directoryError(dir, error);
  }
  let peer: Peer | undefined;
  lock.keepCrashMark(true);
  try {
    ensureWorkingDirectory();
    const held = { check: () => undefined, take: async () => lock };
    if (signal?.aborted !== true) peer = await openPeerHandle(options, held, standIn);
    if (peer !== undefined) meterRecipes(peer, options, meterOwner);
    return peer;
  } finally {
    if (peer === undefined) await lock.release();
    else lock.keepCrashMark(false);
  }
}

function meterRecipes(peer: Peer, { dataDir, cluster }: HostOptions, owner?: object): void {
  const meter = recipeMeterOf(placeOf(peer).store, owner);
  if (owner !== undefined) return;
  const expected = { clusterId: cluster.id, name: peer.name };
  const member = new HostedMember({ dataDir, expected, meter, requestTimeoutMs: 0, whyUnhosted: () => undefined });
  void peer.closed.then(() => member.close());
}
