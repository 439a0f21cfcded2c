/**
 * `serveEtcd`: the etcd v3 API for a peer, so that `etcdctl`, curl and etcd's client libraries can use the cluster.
 *
 * @packageDocumentation
 * @module coterie/etcd
 */
export { serveEtcd } from '@coterie/etcd-gateway';
export type { EtcdGateway, EtcdLimits, EtcdOptions, EtcdTlsOptions } from '@coterie/etcd-gateway';
