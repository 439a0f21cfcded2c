import { invalid } from '@coterie/errors';
import type { EngineStream } from '@coterie/kv';
import type { BackupChunk } from '@coterie/mvcc';

/** The bytes per response. With one 64 KiB page per round trip, a distant client would get about 1 MB/s. */
const responseBytes = 2 ** 20;

/** Groups a backup's pages into responses. Nothing is read before the client asks for it. */
export function backupPieces(chunks: EngineStream<BackupChunk>): EngineStream<Uint8Array> {
  let reading = false;
  return {
    next: async () => {
      // Concurrent requests would interleave pages, and multiply the memory that one client can hold.
      if (reading) throw invalid('request', 'for the next part of a backup came before the previous response');
      reading = true;
      const pieces: Uint8Array[] = [];
      for (let size = 0; size < responseBytes;) {
        const next = await chunks.next();
        if (next === undefined) break;
        for (const { bytes } of next) {
          pieces.push(bytes);
          size += bytes.length;
        }
      }
      reading = false;
      return pieces.length === 0 ? undefined : pieces;
    },
    close: () => chunks.close(),
  };
}
