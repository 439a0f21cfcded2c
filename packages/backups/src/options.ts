import { invalid } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { timesOf } from '@coterie/recipes/layout';
import { checkObject, optionsOf } from '@coterie/recipes/runtime';
import { wallNow } from '@coterie/system';
import type { Retention } from './catalog.js';
import type { BackupDestination, Destination } from './destinations/destination.js';
import { openDestination, refuseMistyped } from './destinations/open-destination.js';
import { encrypterOf, type Cipher } from './encryption.js';

/** Options of {@link scheduleBackups}. Give all processes the same ones. */
export interface ScheduleBackupsOptions {
  /** `s3://BUCKET/FOLDER`, which needs `@aws-sdk/client-s3`; a directory that all hosts share; or your own storage. */
  readonly to: string | BackupDestination;
  /** A cron expression, in the time zone of a cron job without `tz`. Default: `0 * * * *`, every hour. */
  readonly schedule?: string | undefined;
  /**
   * Keeps the `last` newest backups, and the newest one of each of the last `daily` UTC days that have any. If only one
   * is set, only that rule applies. Default: `{ last: 24, daily: 30 }`.
   */
  readonly keep?: { readonly last?: number | undefined; readonly daily?: number | undefined } | undefined;
  /** Public age keys. Any one of their private keys decrypts a backup. Needs `age-encryption`. Default: unencrypted. */
  readonly encryptTo?: readonly string[] | undefined;
  /** The application's `S3Client`. Default: one that the AWS SDK configures from its usual variables and files. */
  readonly s3?: { send(...args: never[]): unknown } | undefined;
}

/** Checked options. */
export interface BackupPlan {
  readonly destination: Destination;
  readonly schedule: string;
  /** The first scheduled time after the given one. */
  readonly next: (afterMs: number) => number | undefined;
  readonly keep: Retention;
  readonly encrypt: Cipher | undefined;
}

/** Checks the options, and loads the libraries that they need. @throws CoterieError ERR_INVALID_ARGUMENT */
export async function planBackups(opts: ScheduleBackupsOptions): Promise<BackupPlan> {
  const known = optionsOf(opts, ['to', 'schedule', 'keep', 'encryptTo', 's3']);
  const { to, schedule = '0 * * * *', keep = {}, encryptTo, s3 } = known;
  refuseMistyped(to);
  if (s3 !== undefined) checkObject(s3, 's3', ['send']);
  const times = await timesOf(schedule, undefined).catch((error: unknown) => {
    throw invalid('schedule', `is not valid: the ${(error as Error).message}`);
  });
  if (times.next(wallNow()) === undefined) throw invalid('schedule', 'is never due');
  return {
    schedule,
    next: (afterMs) => times.next(afterMs),
    keep: retentionOf(keep),
    encrypt: encryptTo === undefined ? undefined : await encrypterOf(encryptTo),
    destination: await openDestination('to', to, s3),
  };
}

function retentionOf(keep: NonNullable<ScheduleBackupsOptions['keep']>): Retention {
  if (!isPlainObject(keep) || Object.keys(keep).some((name) => name !== 'last' && name !== 'daily'))
    throw invalid('keep', 'must be an object with last, daily or both');
  if (keep.last === undefined && keep.daily === undefined) return { last: 24, daily: 30 };
  const { last = 1, daily = 0 } = keep;
  if (!Number.isSafeInteger(last) || last < 1) throw invalid('keep.last', 'must be a whole number of at least 1');
  if (!Number.isSafeInteger(daily) || daily < 0) throw invalid('keep.daily', 'must be a whole number of at least 0');
  return { last, daily };
}
