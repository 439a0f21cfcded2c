/**
 * What Coterie's other packages need from this one. It is internal, and can change in any release.
 *
 * @packageDocumentation
 */
export { backUp, type BackupRequest } from './backup/back-up.js';
export { chargeRestored } from './backup/charge-restored.js';
export { checkSource, readAll, withSource } from './backup/byte-streams.js';
export { readBackup } from './backup/read-backup.js';
export { restoreDirectory, type RestoreOwner } from './backup/restore-directory.js';
export { checkBump, revisionJump } from './backup/revision-jump.js';
export { SnapshotTrailer } from './backup/snapshot-trailer.js';
export { drawGenerationGap } from './apply/state/new-history.js';
export type { Condemned } from './data-dir/damage-marker.js';
export { DataDir } from './data-dir/data-dir.js';
export { readLocalLog } from './local/open-replica.js';
export { directoryError } from './data-dir/directory-error.js';
export type { TimeAnchor } from './data-dir/time-anchor.js';
export { isNoteDue, type TimeNote } from './data-dir/time-note.js';
export { diskPorts, memoryPorts, type DataDirPorts } from './data-dir/data-dir-ports.js';
export type { DataDirLock } from './data-dir/directory-lock.js';
export { defaultHistoryLimits, historyLimitsOf, type HistoryLimits } from './maintenance/auto-compaction.js';
export type { MachineClocks } from './data-dir/clock-reading.js';
export { expiryCommands, LeaseExpiry } from './maintenance/lease-expiry.js';
export { sparingCommands } from './maintenance/spare-leases.js';
export { Maintenance, type MaintenanceHost } from './maintenance/maintenance.js';
export { verifyStore } from './integrity/scrub.js';
export { closeSession } from './session/close-session.js';
export { awaitPhysicalCompaction } from './session/physical-compaction.js';
export { failIfCutShort } from './read/cut-short.js';
export { isBehind, isHalfFull, whyBehind, whyNoSpace, whyRefuseWrite } from './session/write-admission.js';
export { recordHolds } from './apply/txn/compare.js';
