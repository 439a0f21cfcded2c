/**
 * What a peer is assembled from, for a simulator that puts its own disks, networks and clocks below it.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import type { PeerEngine } from '@coterie/peer/parts';
 *
 * export const hasReplica = (engine: PeerEngine): boolean => engine.replica !== undefined;
 * ```
 */
export { parseIdentity, type Identity } from './data-dir/identity.js';
export { PortStorage } from './data-dir/port-storage.js';
export type { MemberLog, PeerStorage } from './data-dir/storage.js';
export { PeerEngine } from './calls/peer-engine.js';
export { PeerHandle } from './calls/peer-handle.js';
export { ClientHandler } from './clients/client-handler.js';
export { Rights } from './clients/rights.js';
export type { IntegrityOptions } from './integrity/integrity-monitor.js';
export type { PeerParts } from './lifecycle/peer-parts.js';
export { LinkDirectory } from './network/link-directory.js';
export { decodeMember, type Member } from './network/member-record.js';
export type { DiscoveryParts } from './discovery/discovery.js';
export { DnsSource, type DnsResolver } from './discovery/dns-source.js';
export { ServiceSource } from './discovery/service-source.js';
export type { DiscoverySource, Listing } from './discovery/source.js';
export { backUpOffline, type OfflineBackupReport } from './offline/offline-backup.js';
export { recoverClusterAt } from './offline/recover-cluster.js';
export { inspectStorage } from './offline/recover-storage.js';
export { restoreBackupAt } from './offline/restore-backup.js';
export type { SystemPorts } from './replica/replica.js';
export { runEngineWorker } from './thread/worker-main.js';
export { HostedMember } from './calls/hosted-member.js';
export { backupStatusKey, type BackupStatus } from './metrics/backup-meter.js';
export { foreignOwner } from './data-dir/foreign-owner.js';
export { hostStandIn } from './host-peer.js';
export { memberIdentity, readStoredMember, type StoredMember } from './offline/stored-member.js';
export type { StandIn } from './options/stand-in.js';
