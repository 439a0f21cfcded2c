// Programs read `listen.tls` of these types as an object, so `'secret'` is allowed only on request.
import type * as peer from '@coterie/peer';

/** Options of `openPeer`. `PeerOptions<'secret'>` also allows `listen.tls: 'secret'`. */
export type PeerOptions<Tls extends 'secret' = never> = peer.PeerOptions<Tls>;

/** Options of `openPeer` that all replicas can share, with `cluster.dns`, `cluster.discovery` or `cluster.join`. */
export type ReplicaOptions<Tls extends 'secret' = never> = peer.ReplicaOptions<Tls>;

/** Where the peer listens: on its own port, or on a path of the application's server. */
export type ListenOptions<Tls extends 'secret' = never> = peer.ListenOptions<Tls>;
