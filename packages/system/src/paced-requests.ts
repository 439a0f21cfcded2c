import type { Socket } from 'node:net';
import { Pacer } from './pacer.js';

/** The lines that Node parses at a time. A chunk of a body has two. */
const sliceLines = 256;
/** Shared by all listeners. */
const pacer = new Pacer();

/**
 * Makes an HTTP/1.1 connection take turns with the others. Node would parse up to 2 MiB of each without a pause, which
 * can be 350,000 chunks of a body, even of one that it discards.
 *
 * @param socket was just given to the server. An upgrade ends the pacing.
 */
export function paceRequests(socket: Socket): void {
  const parse = socket.listeners('data').at(-1) as (slice: Buffer) => void;
  let state: 'reading' | 'waiting' | 'released' = 'reading';
  const release = (): void => {
    state = 'released';
    socket.resume();
  };
  const isHandedOver = (): boolean => (socket as { parser?: unknown }).parser === null;
  const onData = (chunk: Buffer): void => {
    // Deno's parser keeps reading the socket directly, so the first chunk here comes after an upgrade.
    if (isHandedOver()) {
      socket.off('data', onData);
      return;
    }
    let at = 0;
    // Node pauses the socket while a request or a response is backed up.
    while (at < chunk.length && state !== 'waiting' && !socket.isPaused() && !socket.destroyed) {
      const turn = state === 'released' ? undefined : pacer.turn();
      state = turn === undefined ? 'reading' : 'waiting';
      if (turn === undefined) parse(chunk.subarray(at, (at = endOfSlice(chunk, at))));
      else void turn.then(release);
      if (!isHandedOver()) continue;
      // Node has handed the socket over. A client must wait for the upgrade before it sends more.
      socket.off('data', onData);
      if (at < chunk.length) socket.destroy();
    }
    if (at < chunk.length && !socket.destroyed) socket.pause().unshift(chunk.subarray(at));
  };
  // Adding a listener also stops Node's parser from reading the socket directly.
  socket.off('data', parse).on('data', onData);
}

function endOfSlice(chunk: Buffer, from: number): number {
  let at = from;
  for (let lines = 0; lines < sliceLines && at < chunk.length; lines++) at = chunk.indexOf(10, at) + 1 || chunk.length;
  return at;
}
