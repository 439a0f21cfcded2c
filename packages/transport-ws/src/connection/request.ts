import { clearTimeout, setTimeout } from '@coterie/system';
import type { RawData } from 'ws';
import { closeCodes, maxRequestBytes } from '../wire/hello.js';
import type { OpenSocket } from './connection.js';

/** Sends one request on a new connection, waits for the response, and closes the connection. */
export function exchange(
  { ws }: OpenSocket,
  request: Uint8Array,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => ws.terminate();
    const timer = setTimeout(giveUp, timeoutMs).unref();
    const closed = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', giveUp);
      reject(new Error('it accepted the connection but did not respond'));
    };
    if (ws.readyState === ws.CLOSED) {
      closed();
      return;
    }
    signal.addEventListener('abort', giveUp, { once: true });
    ws.once('close', closed).once('message', (data: RawData) => {
      // The caller may reuse its signal before this connection has closed. The timer still limits the close.
      signal.removeEventListener('abort', giveUp);
      if (Buffer.isBuffer(data) && data.length <= maxRequestBytes) resolve(data);
      ws.close(closeCodes.done, 'done');
    });
    if (signal.aborted) giveUp();
    else ws.send(request);
  });
}
