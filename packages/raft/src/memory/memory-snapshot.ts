import type { NodeId, SnapshotMeta } from '../core/messages.js';
import type { SnapshotSink, SnapshotSource } from '../ports/snapshot-store.js';
import type { TransportHandler } from '../ports/transport.js';

export interface SnapshotTransfer {
  readonly from: NodeId;
  /** The receiver's handler. */
  readonly handler: TransportHandler;
  readonly meta: SnapshotMeta;
  readonly source: SnapshotSource;
  readonly signal: AbortSignal;
  readonly chunkBytes: number;
  /** Waits for one network hop. @returns whether the connection is still up */
  hop(): Promise<boolean>;
}

/**
 * Transfers one snapshot in chunks, separately from the messages.
 *
 * @returns whether the receiver committed it. On abort it returns immediately, and the sink is aborted once its current
 *   call ends.
 */
export async function carrySnapshot(transfer: SnapshotTransfer): Promise<boolean> {
  const receiving = new AbortController();
  const abort = (): void => receiving.abort();
  transfer.signal.addEventListener('abort', abort, { once: true });
  try {
    if (transfer.signal.aborted) return false;
    const done = await Promise.race([carry(transfer, receiving.signal), whenAborted(receiving.signal)]);
    // Lets the receiver stop its work on a failed transfer.
    if (!done) receiving.abort();
    return done;
  } finally {
    transfer.signal.removeEventListener('abort', abort);
  }
}

function whenAborted(signal: AbortSignal): Promise<false> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(false), { once: true }));
}

async function carry(transfer: SnapshotTransfer, signal: AbortSignal): Promise<boolean> {
  const { from, handler, meta, source, chunkBytes } = transfer;
  let sink: SnapshotSink | undefined;
  let committing = false;
  // If the sender dies during a read, the read never settles. The receiver must still be notified.
  const aborted = whenAborted(signal).then(() => undefined);
  try {
    if (!(await transfer.hop()) || signal.aborted) return false;
    sink = await handler.onSnapshot(from, meta, { signal });
    for (let offset = sink.offset; offset < source.size;) {
      const chunk = await Promise.race([source.read(offset, Math.min(chunkBytes, source.size - offset)), aborted]);
      if (chunk === undefined || chunk.length === 0 || !(await transfer.hop()) || signal.aborted) return false;
      // A copy, because the source may reuse its buffer.
      await sink.write(new Uint8Array(chunk));
      offset += chunk.length;
    }
    if (!(await transfer.hop()) || signal.aborted) return false;
    committing = true;
    await sink.commit();
    return true;
  } catch {
    // The receiver refused, or its sink failed. The sender sees a failed transfer, which Raft retries.
    return false;
  } finally {
    if (sink !== undefined && !committing) await sink.abort().catch(() => undefined);
  }
}
