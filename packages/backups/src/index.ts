/**
 * Takes, verifies, encrypts and prunes backups on a schedule.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { openPeer } from 'coterie';
 * import { scheduleBackups } from 'coterie/backups';
 *
 * const peer = await openPeer({ name: 'a', dataDir: './data/shop', cluster: { id: 'shop', solo: true } });
 * const backups = await scheduleBackups(peer, { to: './backups', schedule: '0 * * * *' });
 * console.log((await backups.run()).address);
 * await peer.close();
 * ```
 */
export type { StoredBackup } from './catalog.js';
export type { BackupDestination } from './destinations/destination.js';
export type { ScheduleBackupsOptions } from './options.js';
export { scheduleBackups, type Backups } from './schedule.js';
