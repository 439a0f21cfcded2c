// Programs read `listen.tls` of these types as an object, so `'secret'` is allowed only on request.
// So is `listen.streams`, because they expect a `port` wherever there is no `server`.
import type * as peer from '@coterie/peer';

/**
 * Options of `openPeer`. `PeerOptions<'secret'>` also allows `listen.tls: 'secret'`, and
 * `PeerOptions<'secret', ListenOnStreams>` also `listen.streams`.
 */
export type PeerOptions<Tls extends 'secret' = never, On = never> = peer.PeerOptions<Tls, On>;

/** Options of `openPeer` that all replicas can share, with `cluster.dns`, `cluster.discovery` or `cluster.join`. */
export type ReplicaOptions<Tls extends 'secret' = never, On = never> = peer.ReplicaOptions<Tls, On>;

/** Where the peer listens: on its own port, or on a path of the application's server. */
export type ListenOptions<Tls extends 'secret' = never, On = never> = peer.ListenOptions<Tls, On>;
