import { hasCode } from '@coterie/errors';
import type { EngineStream, RawBatch } from '@coterie/kv';
import type { ProgressWatch } from '@coterie/mvcc';

/*
 * A member that autopilot has removed discards its replica and rejoins. That is routine, for example when a replica
 * starts with an old disk, so calls and watches continue on the next replica.
 */

type Batches = readonly RawBatch[] | undefined;

/**
 * A watch that can outlive its replica.
 *
 * @param onEnd called when the watch ends without its reader having closed it, with the revision at which it can
 *   resume. Returns the watch that continues it, an error, or undefined for a normal end.
 */
export function resumingWatch(
  watch: ProgressWatch,
  onEnd: (fromRevision: number | undefined) => EngineStream<RawBatch> | Error | undefined,
): EngineStream<RawBatch> {
  let successor: EngineStream<RawBatch> | undefined;
  let closed = false;
  // Not an async function: every idle watch would hold its frame.
  const received = (batches: Batches): Batches | Promise<Batches> => {
    const next = batches === undefined && !closed ? onEnd(watch.resumeRevision) : undefined;
    if (next === undefined) return batches;
    if (next instanceof Error) throw next;
    successor = next;
    return afterOpening(next);
  };
  return {
    next: () => successor?.next() ?? watch.next().then(received),
    close: () => {
      closed = true;
      (successor ?? watch).close();
    },
  };
}

/** The reader has already received an `opened` batch, so the successor's is skipped. */
async function afterOpening(watch: EngineStream<RawBatch>): Promise<Batches> {
  try {
    const batches = (await watch.next())?.slice(1);
    return batches?.length === 0 ? await watch.next() : batches;
  } catch (error) {
    // Closing the peer ends watches normally.
    if (hasCode(error, 'ERR_CLOSED')) return undefined;
    throw error;
  }
}
