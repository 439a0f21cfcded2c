import type net from 'node:net';
import { kinds, write } from './frames.js';

const pingIntervalMs = 1_000;
/** A socket is closed after this many intervals in a row without incoming data. */
const silentIntervalsMax = 5;

/**
 * Pings the other end, and destroys the socket once nothing arrives on it. Both ends of every socket do this.
 *
 * TCP alone is not enough: a proxy or a NAT can keep a connection open and deliver nothing.
 */
export function keepAlive(socket: net.Socket): void {
  let bytesRead = 0;
  // Intervals are counted, not milliseconds: a blocked event loop then counts once, and reads what has arrived.
  let silentIntervals = 0;
  const timer = setInterval(() => {
    // Any byte counts, because on a slow link the pings wait behind a large frame.
    silentIntervals = socket.bytesRead === bytesRead ? silentIntervals + 1 : 0;
    bytesRead = socket.bytesRead;
    if (silentIntervals >= silentIntervalsMax) socket.destroy();
    else write(socket, kinds.ping);
  }, pingIntervalMs);
  socket.once('close', () => clearInterval(timer));
}
