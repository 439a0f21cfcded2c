import type { SnapshotMeta, SnapshotSource, TransportPeer } from '@coterie/raft';
import type { OpenSocket } from '../connection/connection.js';
import { SnapshotReceiver, type SnapshotReceiverHost } from './snapshot-receiver.js';
import { sendSnapshot, type SnapshotSenderHost } from './snapshot-sender.js';

/** The active snapshot transfers: at most one to and one from each peer, each on its own connection. */
export class SnapshotLane {
  readonly #host: SnapshotSenderHost & SnapshotReceiverHost;
  readonly #sending = new Map<number, AbortController>();
  readonly #receiving = new Map<number, SnapshotReceiver>();
  readonly #unfinished = new Set<Promise<unknown>>();
  #closed = false;

  constructor(host: SnapshotSenderHost & SnapshotReceiverHost) {
    this.#host = host;
  }

  /** A second transfer to the same peer fails at once. Never rejects. */
  async send(
    peer: TransportPeer,
    meta: SnapshotMeta,
    source: SnapshotSource,
    signal: AbortSignal,
  ): Promise<'ok' | 'failed'> {
    if (this.#closed || this.#sending.has(peer.id) || signal.aborted) return 'failed';
    const stop = new AbortController();
    this.#sending.set(peer.id, stop);
    const transfer = { peer, meta, source, signal: AbortSignal.any([signal, stop.signal]) };
    try {
      return (await this.#track(sendSnapshot(this.#host, transfer))) ? 'ok' : 'failed';
    } catch (error) {
      this.#host.options.logger.error({ peer: peer.name, error: String(error) }, 'snapshot transfer failed');
      return 'failed';
    } finally {
      this.#sending.delete(peer.id);
    }
  }

  /** A new transfer replaces the peer's previous one, whose connection may have broken unnoticed. */
  receive(peer: TransportPeer, socket: OpenSocket): void {
    const older = this.#receiving.get(peer.id);
    older?.stop('replaced by a newer transfer');
    const receiver = new SnapshotReceiver(this.#host, peer, socket, older?.freed ?? Promise.resolve());
    this.#receiving.set(peer.id, receiver);
    void this.#track(receiver.finished).then(() => {
      // A receiver that never started stays, so that the next one waits for the sink that may still be in use.
      if (receiver.entered && this.#receiving.get(peer.id) === receiver) this.#receiving.delete(peer.id);
    });
  }

  /** Aborts the transfers to and from a peer that is no longer listed. */
  drop(id: number): void {
    this.#sending.get(id)?.abort();
    this.#receiving.get(id)?.stop('no longer listed');
  }

  /**
   * Aborts all transfers, and resolves when no sink or source is in use. The caller bounds the wait for a stuck disk.
   */
  async close(): Promise<void> {
    this.#closed = true;
    for (const stop of this.#sending.values()) stop.abort();
    for (const receiver of this.#receiving.values()) receiver.stop('closing');
    await Promise.allSettled(this.#unfinished);
  }

  #track<T>(work: Promise<T>): Promise<T> {
    this.#unfinished.add(work);
    const over = (): void => void this.#unfinished.delete(work);
    work.then(over, over);
    return work;
  }
}
