import { featureLevels } from '@coterie/kv/commands';
import { keepsValuesAt } from '@coterie/kv/parts';
import type { PeerStatus } from '../api/engine.js';

/**
 * Whether `expire` is one write on a peer with this status, or undefined if it cannot tell yet.
 *
 * @param supportedLevel the highest level that the peer accepts. If that is too low, there is nothing to wait for
 */
export function peerKeepsValues(status: PeerStatus, supportedLevel: number): boolean | undefined {
  const keeps = keepsValuesAt(status.featureLevel, status.state !== 'starting' && status.catchingUp === undefined);
  return supportedLevel < featureLevels.keptValues ? keeps === true : keeps;
}
