import { onTestFinished, vi } from 'vitest';
import { connect, openPeer, type Client, type Peer, type PeerOptions } from '../../src/index.js';
import { temporaryFolder } from '../thread/threaded.js';
import type { ShapedNetwork } from './shaped-network.js';

export const cluster = { id: 'slow', insecure: true };
export const urlOf = (name: string): string => `ws://${name}`;
export const eventually = <T>(check: () => T | Promise<T>): Promise<T> =>
  vi.waitFor(check, { timeout: 30_000, interval: 50 });

/** Opens a member with a data directory, and closes it after the test. */
export async function openMember(
  network: ShapedNetwork,
  name: string,
  options: Omit<PeerOptions, 'name' | 'dataDir'>,
): Promise<Peer> {
  const place = { name, dataDir: temporaryFolder(), advertise: urlOf(name), listen: { streams: network.at(name) } };
  const peer = await openPeer({ ...place, logger: false, ...options });
  onTestFinished(() => peer.close());
  return peer;
}

/** Opens a cluster, and waits until its first member leads. */
export async function openCluster(
  network: ShapedNetwork,
  names: readonly string[],
  options: Partial<PeerOptions> = {},
): Promise<Record<string, Peer>> {
  const listed = { ...cluster, peers: Object.fromEntries(names.map((name) => [name, urlOf(name)])) };
  const members = await Promise.all(
    names.map((name, at) => openMember(network, name, { ...options, cluster: listed, leaderPriority: at ? 0 : 1 })),
  );
  await Promise.all(members.map((member) => member.ready({ timeoutMs: 30_000 })));
  await vi.waitUntil(() => members.every((member) => member.status().leader === names[0]), { timeout: 30_000 });
  return Object.fromEntries(members.map((member) => [member.name, member]));
}

/** Connects a client on a host of its own to the member `a`. */
export async function openClient(network: ShapedNetwork, host: string): Promise<Client> {
  const own = network.at(host);
  const client = await connect({ urls: [urlOf('a')], cluster, streams: { dial: own.dial.bind(own) }, logger: false });
  onTestFinished(() => client.close());
  return client;
}
