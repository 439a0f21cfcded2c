import { pause } from '@coterie/system';
import type { Replica } from '../replica/replica.js';
import { sample, type Readings } from './catalog.js';

/** `scheduleBackups` writes this key. Every member reads it, whether or not it takes backups. */
export const backupStatusKey = '~recipes/backups/status';

/** The key's JSON value. Times are in ms since the Unix epoch. */
export interface BackupStatus {
  /** When the data of the last successful backup was read. */
  readonly lastMs?: number;
  /** The first scheduled time that has no backup yet. */
  readonly dueMs?: number | undefined;
  /** When a run last failed, unless one has succeeded since. */
  readonly failedMs?: number | undefined;
  /** The revision of the last backup whose upload began. */
  readonly revision?: number;
  /** When a run last found that the store was rolled back. It is part of the names of the backups. */
  readonly branch?: number | undefined;
  /** The directory of each member's last successful backup, newest last. Hosts may have a folder each. */
  readonly folders?: readonly { readonly incarnation: string; readonly path: string }[];
}

/** If the store takes longer, a scrape gets the previous values. */
const readMsMax = 100;

/** Reads the status of the scheduled backups from the local replica. */
export class BackupMeter {
  #readings: Readings = {};
  #reading: Promise<void> | undefined;

  async read(replica: Replica): Promise<Readings> {
    this.#reading ??= this.#refresh(replica)
      .catch(() => undefined)
      .finally(() => (this.#reading = undefined));
    await Promise.race([this.#reading, pause(readMsMax, { ref: false })]);
    return this.#readings;
  }

  async #refresh({ machine }: Replica): Promise<void> {
    const { entry } = await machine.get(backupStatusKey);
    const status = entry && (JSON.parse(Buffer.from(entry.value).toString()) as BackupStatus);
    const seconds = (ms: unknown) => (status ? [sample(typeof ms === 'number' ? ms / 1000 : 0)] : []);
    this.#readings = {
      coterie_backup_last_success_timestamp_seconds: seconds(status?.lastMs),
      coterie_backup_due_timestamp_seconds: seconds(status?.dueMs),
    };
  }
}
