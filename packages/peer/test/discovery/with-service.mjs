// An `openPeer` for peer-child.mjs. A `Kv` cannot cross the IPC channel, so `cluster.discovery.kv` arrives as the
// options of a client.
import { connect } from '@coterie/client';
import { openPeer as open } from '@coterie/peer';

/** @param {any} options */
export function openPeer({ cluster, ...options }) {
  const { kv, token } = cluster.discovery;
  return open({ ...options, cluster: { ...cluster, discovery: { kv: () => connect(kv), token } } });
}
