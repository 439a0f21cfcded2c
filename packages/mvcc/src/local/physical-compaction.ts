import { CoterieError } from '@coterie/errors';
import type { Clock } from '@coterie/raft';
import { type CallControl, onceAborted, throwIfAborted } from '@coterie/kv';
import { storageError } from '@coterie/wal';

/**
 * Waits until the files of what was compacted are gone, as long as the call may.
 *
 * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_STORAGE, all with outcome 'applied': the compaction
 *   itself is done
 */
export async function physicallyDeleted(
  deleting: Promise<void>,
  clock: Clock,
  { signal, timeoutMs }: CallControl,
): Promise<void> {
  try {
    throwIfAborted(signal);
    await new Promise<void>((resolve, reject) => {
      let unlisten: (() => void) | undefined;
      const onTimeout = (): void =>
        end(() => {
          throw new CoterieError('ERR_TIMEOUT', {
            message: 'the compacted history was not removed from the disk in time',
          });
        });
      const timer = timeoutMs === undefined || timeoutMs === 0 ? undefined : clock.setInterval(onTimeout, timeoutMs);
      const end = (check: () => void): void => {
        if (timer !== undefined) clock.clearInterval(timer);
        unlisten?.();
        try {
          check();
          resolve();
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)));
        }
      };
      if (signal !== undefined) unlisten = onceAborted(signal, () => end(() => throwIfAborted(signal)));
      deleting.then(
        () => end(() => undefined),
        (error: unknown) =>
          end(() => {
            throw error;
          }),
      );
    });
  } catch (cause) {
    const { code, message } = storageError(
      'the compacted history cannot be removed from the disk',
      cause,
    ) as CoterieError;
    throw new CoterieError(code, { message, cause, outcome: 'applied' });
  }
}
