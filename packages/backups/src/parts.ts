/**
 * What the command line needs. It is internal to Coterie's packages.
 *
 * @packageDocumentation
 */
export { listBackups, parseName } from './catalog.js';
export { openDestination } from './destinations/open-destination.js';
export { decrypterOf, type Cipher } from './encryption.js';
export { planBackups, type BackupPlan } from './options.js';
export { startBackups } from './schedule.js';
export { Watchdog } from './watchdog.js';
