import type { Index, NodeId, SnapshotMeta } from '../core/messages.js';
import type { SnapshotSink, SnapshotSource, SnapshotStore } from '../ports/snapshot-store.js';
import type { NodeParts } from './node-parts.js';
import { transferMsMax } from './options.js';
import type { SnapshotHolds } from './snapshot-holds.js';
import { SnapshotReception } from './snapshot-reception.js';

export interface TransferHost {
  readonly parts: Pick<NodeParts, 'snapshots' | 'transport' | 'observer' | 'clock'>;
  readonly holds: SnapshotHolds;
  /** The snapshot is open and about to be sent. */
  leaves(to: NodeId, index: Index): void;
  /** The transfer ended, and the core resumes probing. */
  sent(to: NodeId, ok: boolean): void;
  /** A received snapshot is durable. @returns whether it is installed */
  received(meta: SnapshotMeta, from: NodeId): Promise<boolean>;
}

interface Sending {
  readonly abort: AbortController;
  readonly startedMs: number;
  index: Index | undefined;
  readBytes: number;
}

/**
 * An incoming snapshot that is idle for this many ms is aborted to make way for another, because not every transport
 * detects a dead sender. A shorter `snapshotTransferMs` overrides it.
 */
const receiveIdleMsMax = 10_000;

/** The outgoing snapshots, one per member, and the incoming one. */
export class SnapshotTransfers {
  readonly #host: TransferHost;
  readonly #transferMs: number;
  readonly #sending = new Map<NodeId, Sending>();
  readonly #reception: SnapshotReception;
  #closed = false;

  constructor(host: TransferHost, transferMs: number) {
    this.#host = host;
    this.#transferMs = transferMs;
    this.#reception = new SnapshotReception(host.parts.clock, Math.min(transferMs, receiveIdleMsMax));
  }

  begin(to: NodeId): void {
    if (this.#closed || this.#sending.has(to)) return;
    const sending: Sending = {
      abort: new AbortController(),
      startedMs: this.#host.parts.clock.now(),
      index: undefined,
      readBytes: 0,
    };
    this.#sending.set(to, sending);
    this.#host.holds.begun(to);
    this.#host.parts.observer({ type: 'snapshot', action: 'begun', peer: to, index: 0 });
    void this.#send(to, sending);
  }

  /** Aborts overdue transfers, because the log cannot be retained forever for a member that does not keep up. */
  sweep(): void {
    const now = this.#host.parts.clock.now();
    for (const { startedMs, readBytes, abort } of this.#sending.values())
      if (now - startedMs > transferMsMax(this.#transferMs, readBytes)) abort.abort();
    this.#reception.sweep();
  }

  async receive(from: NodeId, meta: SnapshotMeta): Promise<SnapshotSink> {
    if (this.#closed) throw new Error('no snapshot is received any more');
    const { snapshots, observer } = this.#host.parts;
    return this.#reception.receive(
      () => snapshots.receiveSnapshot(meta),
      async (sink) => {
        await sink.commit();
        observer({ type: 'snapshot', action: 'received', peer: from, index: meta.index });
        // If newer state has arrived meanwhile, the snapshot is refused, and removed when the store is next opened.
        await this.#host.received(meta, from);
      },
    );
  }

  close(): void {
    this.#closed = true;
    for (const sending of this.#sending.values()) sending.abort.abort();
  }

  /** A transport reads only a window ahead of the receiver, so its reads show the member's progress. */
  #watched(to: NodeId, sending: Sending, source: SnapshotSource): SnapshotSource {
    const read: SnapshotSource['read'] = (offset, length) => {
      sending.readBytes = Math.min(offset + length, source.size);
      this.#host.holds.read(to, sending.readBytes);
      return source.read(offset, length);
    };
    return { size: source.size, read, close: () => source.close() };
  }

  async #send(to: NodeId, sending: Sending): Promise<void> {
    const { snapshots, transport, observer } = this.#host.parts;
    let ok = false;
    try {
      const { signal } = sending.abort;
      const { meta, source } = await openUnlessAborted(snapshots, signal);
      sending.index = meta.index;
      this.#host.holds.opened(to, meta.index, source.size);
      this.#host.leaves(to, meta.index);
      try {
        ok = (await transport.sendSnapshot(to, meta, this.#watched(to, sending, source), { signal })) === 'ok';
      } finally {
        await source.close();
      }
    } catch {
      // The failure is reported to the core, which probes again and requests another transfer.
    }
    this.#sending.delete(to);
    this.#host.holds.ended(to, ok);
    if (this.#closed) return;
    observer({ type: 'snapshot', action: ok ? 'sent' : 'failed', peer: to, index: sending.index ?? 0 });
    this.#host.sent(to, ok);
  }
}

/**
 * Opens the store's snapshot, but rejects as soon as the transfer is aborted. A hung store must not retain the log or
 * block later snapshots for that member. A snapshot that opens too late is closed. (A transport must honour the signal
 * itself, because only it knows when the source is no longer read.)
 */
function openUnlessAborted(
  snapshots: SnapshotStore,
  signal: AbortSignal,
): Promise<Awaited<ReturnType<SnapshotStore['openSnapshot']>>> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => reject(new Error('the transfer was given up'));
    if (signal.aborted) giveUp();
    else signal.addEventListener('abort', giveUp, { once: true });
    snapshots.openSnapshot().then((opened) => {
      signal.removeEventListener('abort', giveUp);
      if (signal.aborted) opened.source.close().catch(() => undefined);
      resolve(opened);
    }, reject);
  });
}
