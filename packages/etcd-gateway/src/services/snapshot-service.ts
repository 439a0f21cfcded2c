import { Writable } from 'node:stream';
import { SnapshotTrailer } from '@coterie/mvcc/parts';
import { hasCode } from '@coterie/errors';
import type { Consistency } from '@coterie/kv';
import type { Call, MessageStream, User } from '../call.js';
import { gatewayError } from '../wire/status.js';

/** Each snapshot holds a view of the store. One account gets only a part, so that it cannot block the others. */
const snapshotsMax = 4;
const accountSnapshotsMax = 2;
const blobBytesMax = 128 * 1024;

/** Streams a Coterie backup in the form that `etcdctl snapshot save` accepts. */
export class SnapshotService {
  readonly #running = new Map<MessageStream<unknown>, User['rights']>();

  async snapshot(stream: MessageStream<unknown>, call: Call): Promise<void> {
    const { rights } = call.user();
    rights?.check([{ role: 'read', range: { start: '' } }]);
    const own = [...this.#running.values()].filter((each) => each === rights).length;
    if (own >= accountSnapshotsMax || this.#running.size >= snapshotsMax) {
      const text = `a gateway sends ${snapshotsMax} snapshots at a time, and ${accountSnapshotsMax} to one account`;
      throw gatewayError('ResourceExhausted', `${text} (limit snapshots)`);
    }
    this.#running.set(stream, rights);
    try {
      await this.#send(call, stream, await this.#bestConsistency(call, stream.signal));
    } finally {
      this.#running.delete(stream);
    }
  }

  /**
   * Without a quorum, the local state is the best backup that exists, and the one that etcd sends. With one, the backup
   * must not be serializable, or a member with wrong keys would keep serving.
   */
  async #bestConsistency({ peer, engine }: Call, signal: AbortSignal): Promise<Consistency> {
    if (peer.status().state !== 'ready') return 'serializable';
    try {
      await engine.position({ consistency: 'linearizable' }, { signal });
      return 'linearizable';
    } catch (error) {
      if (hasCode(error, 'ERR_NO_LEADER') || hasCode(error, 'ERR_TIMEOUT')) return 'serializable';
      throw error;
    }
  }

  async #send({ peer }: Call, stream: MessageStream<unknown>, consistency: Consistency): Promise<void> {
    const trailer = new SnapshotTrailer();
    const send = async (bytes: Uint8Array): Promise<void> => {
      trailer.add(bytes);
      // The total is unknown until the end, and clients may take 0 for the end.
      for (let at = 0; at < bytes.length; at += blobBytesMax)
        await stream.send({ remaining_bytes: 1, blob: bytes.subarray(at, at + blobBytesMax) });
    };
    const sink = new Writable({
      write: (bytes: Uint8Array, _, done) => void send(bytes).then(() => done(), done),
      final: (done) => {
        const { padding, digest } = trailer.finish();
        // As from etcd, the digest is a message of its own.
        stream.send({ blob: padding }, { blob: digest }).then(() => done(), done);
      },
    });
    // Reads a page only when the previous one was sent, and gives up on a client that stalls.
    await peer.backup(sink, { consistency, signal: stream.signal });
  }
}
