/**
 * `serveEtcd`: the etcd v3 API for a peer, so that `etcdctl`, curl and etcd's client libraries can use the cluster.
 *
 * @packageDocumentation
 * @module coterie/etcd
 */
export * from '@coterie/etcd-gateway';
