/**
 * `scheduleBackups`: verified backups on a schedule, to S3, a directory or the application's own storage.
 *
 * @packageDocumentation
 * @module coterie/backups
 */
export * from '@coterie/backups';
