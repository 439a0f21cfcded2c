import { test } from 'vitest';
import { faults, sweepBackup, sweepRecovery, sweepRestore } from './offline-faults.js';

test.each(faults)(
  'a forced recovery completes, or can be rerun without data loss, after the fault %j at any disk call',
  (fault) => sweepRecovery(fault),
  600_000,
);

test.each(faults)(
  'a recovery from a checkpoint completes, or can be rerun without data loss, after the fault %j at any disk call',
  (fault) => sweepRecovery(fault, 1, true),
  600_000,
);

test.each(faults)(
  'an offline backup is complete, or fails and can be rerun, after the fault %j at any disk call',
  (fault) => sweepBackup(fault),
  600_000,
);

test.each(faults)(
  'a restore completes, or can be rerun, after the fault %j at any disk call',
  (fault) => sweepRestore(fault),
  600_000,
);
