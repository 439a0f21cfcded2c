import type { Socket } from 'node:net';
import { monotonicNow } from '@coterie/system';
import { pendingPongsMax } from '../connection/connection.js';

/** The frames that a connection may send before it has authenticated. */
const helloFrames = 16;
/** One more frame is allowed for this many bytes, and after authentication for each millisecond. */
const bytesPerFrame = 256;
const maskBytes = 4;
const ping = 0x89;

/**
 * Closes an accepted WebSocket that floods us with fragments, pings or pongs. `ws` handles 350,000 of them without a
 * pause, and no limit of messages sees them. This reads only the type and the length of each frame (RFC 6455 §5.2).
 *
 * @returns a function to call once the connection has authenticated. Until then, every frame counts.
 */
export function limitFrames(socket: Socket, exceeded: () => void): () => void {
  const head = Buffer.alloc(10);
  let [seen, skip, credit] = [0, 0, helloFrames];
  let creditedMs: number | undefined;
  const allows = (firstByte: number): boolean => {
    if (creditedMs === undefined) return --credit >= 0;
    const endsMessage = firstByte >= 0x80 && firstByte < 0x88;
    if (endsMessage) return true;
    const nowMs = monotonicNow();
    [credit, creditedMs] = [Math.min(credit + nowMs - creditedMs, 2 * pendingPongsMax) - 1, nowMs];
    return credit >= 0;
  };
  socket.prependListener('data', (chunk: Buffer) => {
    credit += chunk.length / bytesPerFrame;
    let [at, pings] = [skip, 0];
    while (at < chunk.length) {
      if (seen === 0 && !allows(chunk[at]!)) {
        // `ws` gets this chunk even from a closed socket. An invalid header stops it.
        chunk.fill(0xff, at);
        exceeded();
        return;
      }
      // A write for each pong would cost ten times as much.
      if (seen === 0 && chunk[at] === ping && ++pings === 2) {
        socket.cork();
        process.nextTick(() => socket.uncork());
      }
      head[seen++] = chunk[at++]!;
      const short = head[1]! & 127;
      if (seen < (short < 126 ? 2 : short === 126 ? 4 : 10)) continue;
      at += maskBytes + (seen === 2 ? short : seen === 4 ? head.readUInt16BE(2) : head.readUIntBE(4, 6));
      seen = 0;
    }
    skip = at - chunk.length;
  });
  return () => {
    [credit, creditedMs] = [pendingPongsMax, monotonicNow()];
  };
}
