import { test } from 'vitest';
import { faults, sweepBackup, sweepRecovery, sweepRestore } from './offline-faults.js';

test.each(faults)('a forced recovery survives %j at every disk call', (fault) => sweepRecovery(fault), 600_000);

test.each(faults)(
  'a recovery with a checkpoint survives %j at every disk call',
  (fault) => sweepRecovery(fault, 1, true),
  600_000,
);

test.each(faults)('an offline backup survives %j at every disk call', (fault) => sweepBackup(fault), 600_000);

test.each(faults)('a restore survives %j at every disk call', (fault) => sweepRestore(fault), 600_000);
