import type { BackupPlan } from '@coterie/backups/parts';
import { invalid } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import { pause } from '@coterie/system';
import type { Settings } from './settings.js';

const retryMs = 5_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export async function backupPlanOf(settings: Settings): Promise<BackupPlan | undefined> {
  const to = settings.path('backup-to');
  const stray = settings.first('backup-schedule', 'backup-keep-last', 'backup-keep-daily', 'backup-encrypt-to');
  if (to === undefined && stray !== undefined) throw invalid(settings.origin(stray), 'needs --backup-to');
  if (to === undefined) return undefined;
  return (await import('@coterie/backups/parts')).planBackups({
    to,
    schedule: settings.text('backup-schedule'),
    keep: { last: settings.number('backup-keep-last'), daily: settings.number('backup-keep-daily') },
    encryptTo: settings.list('backup-encrypt-to'),
  });
}

/** Scheduling is a write, and a member may start long before its cluster accepts one. The peer ends the schedule. */
export async function scheduleWhenReady(peer: Peer, plan: BackupPlan, logger: Logger): Promise<void> {
  const { startBackups } = await import('@coterie/backups/parts');
  for (;;) {
    try {
      await peer.ready();
      await startBackups(peer, plan);
      return;
    } catch (error) {
      if (['closed', 'failed', 'removed'].includes(peer.status().state)) return;
      logger.warn({ error: String(error) }, 'scheduling the backups failed, and is retried');
      await pause(retryMs, { ref: false });
    }
  }
}
