import type { Client, MemberStatus } from '@coterie/client';
import type { CallOptions } from '@coterie/kv';
import type { Peer, PeerOptions, PeerStatus, ReplicaOptions } from '@coterie/peer';

/** Options of {@link openSharedPeer}: those of `openPeer`, and two more. `dataDir` cannot be `':memory:'`. */
export type SharedPeerOptions = (PeerOptions | ReplicaOptions) & {
  /**
   * Runs whenever this process starts to host the peer. Start the etcd gateway or the console here, and stop
   * them in `peer.onClose`. It is not awaited, and its errors are logged.
   */
  onHost?: ((peer: Peer) => unknown) | undefined;
  /** How long to wait for a process that has locked the directory and accepts no connections, in ms. Default 60,000. */
  openTimeoutMs?: number | undefined;
};

/** A handle of the peer that the processes of a host share. It stays valid when another process takes the peer over. */
export interface SharedPeer
  extends Client, Pick<Peer, 'name' | 'ready' | 'statusChanges' | 'quotas' | 'backup' | 'metrics' | 'diagnostics'> {
  /** Returns the status of this host's member. While that is not ready, another member's may be returned. */
  status(opts?: CallOptions): Promise<MemberStatus & PeerStatus>;
  /** Removes this host's member from the cluster, as `members.remove` does, and then closes this handle. */
  leave(opts?: CallOptions): Promise<void>;
  /** The peer while this process hosts it, otherwise `undefined`. */
  readonly peer: Peer | undefined;
  /**
   * Closes this handle. The last handle of a process runs the `onClose` hooks, releases the process's locks and leases,
   * ends its watches, and hands the peer over. That takes at most twice `closeTimeoutMs`. Idempotent.
   * `closeOnSignals` does so even if other handles are open.
   */
  close(): Promise<void>;
}
