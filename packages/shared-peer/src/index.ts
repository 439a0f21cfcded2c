/**
 * One member for all processes of a host.
 *
 * @example
 * ```ts
 * import { openSharedPeer } from '@coterie/shared-peer';
 *
 * const shared = await openSharedPeer({ name: 'a', dataDir: './data/shop', cluster: { id: 'shop', solo: true } });
 * console.log((await shared.add('starts', 1)).value);
 * await shared.close();
 * ```
 *
 * @packageDocumentation
 */
export { openSharedPeer } from './open-shared-peer.js';
export type { SharedPeer, SharedPeerOptions } from './shared-peer.js';
