import type { TimeAnchor } from '../data-dir/time-anchor.js';
import type { MvccStateMachine } from '../machine.js';

/**
 * At the first start after a restore, counts the time since the backup toward keys' own TTLs and job delays. Other
 * leases keep the time that they had, so that their holders can attach to them again.
 *
 * No command can move a deadline by a given time. But the state has no entry and no copy yet, so a checkpoint can.
 * After a crash, the next start moves it by the rest.
 *
 * @param machine attached to a host
 * @param lastIndex of the log
 * @throws CoterieError ERR_NO_SPACE
 */
export async function chargeRestored(
  machine: MvccStateMachine,
  anchor: TimeAnchor | undefined,
  lastIndex: number,
): Promise<void> {
  const logTimeMs = anchor?.projectRestored(lastIndex);
  if (logTimeMs === undefined || logTimeMs <= machine.logTimeMs()) return;
  machine.time.skipTo(logTimeMs);
  machine.logDurable(lastIndex);
  machine.checkpointSoon();
  await machine.checkpointNow();
  if (machine.noSpace !== undefined) throw machine.noSpace;
}
