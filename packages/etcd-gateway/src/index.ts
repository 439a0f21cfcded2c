/**
 * The etcd v3 API for a peer, as gRPC and JSON on one port. Applications import it from `coterie/etcd`.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { serveEtcd } from '@coterie/etcd-gateway';
 * import { openPeer } from '@coterie/peer';
 *
 * const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'example', solo: true } });
 * const gateway = await serveEtcd(peer, { port: 0, open: true });
 * console.log(`etcdctl --endpoints=${gateway.url} put greeting hello`);
 * await peer.close();
 * ```
 */
export type { EtcdLimits, EtcdOptions, EtcdTlsOptions } from './options.js';
export { serveEtcd, type EtcdGateway } from './serve-etcd.js';
export { createHealthHandler } from './server/json-transport.js';
