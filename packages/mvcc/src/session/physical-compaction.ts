import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import type { WriteResult } from '@coterie/kv/commands';
import type { Deadlines } from '@coterie/session';
import { storageError } from '@coterie/wal';
import type { MvccStateMachine } from '../machine.js';

/**
 * Returns the result of a compaction. For a physical one, it first waits until the compacted history is deleted from
 * this replica's disk.
 *
 * @throws CoterieError the errors of `written`; then ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED or ERR_STORAGE with outcome
 *   'applied', because the compaction itself has succeeded
 */
export async function awaitPhysicalCompaction(
  { revision, physical }: { readonly revision: number; readonly physical?: boolean },
  written: Promise<WriteResult>,
  machine: Pick<MvccStateMachine, 'deleteCompacted'>,
  deadlines: Pick<Deadlines, 'race'>,
  control: CallControl,
  requestTimeoutMs: number,
): Promise<WriteResult> {
  const result = await written;
  if (physical !== true) return result;
  try {
    await deadlines.race('the deletion', control, requestTimeoutMs, () => machine.deleteCompacted(revision));
    return result;
  } catch (cause) {
    const { code, message } = storageError('the compacted history cannot be deleted', cause) as CoterieError;
    throw new CoterieError(code, { message, cause, outcome: 'applied' });
  }
}
