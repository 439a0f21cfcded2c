import type { Server } from 'node:net';
import type { Duplex } from 'node:stream';
import { CoterieError, describeThrown } from '@coterie/errors';
import { socketOver, type Holder } from '../connection/stream-socket.js';
import type { StreamListener, Streams } from '../options.js';

/**
 * Feeds the application's streams to a server that has no port. The server emits `connection`, `drop` and `error` as if
 * it were listening.
 *
 * @returns a listener whose `close` never rejects
 * @throws CoterieError ERR_LISTEN
 */
export async function serveStreams(streams: Streams, server: Server): Promise<StreamListener & Holder> {
  const open = new Set<Duplex>();
  let closed = false;
  const accept = (stream: Duplex): void => {
    const socket = socketOver(() => stream);
    if (closed || open.size >= server.maxConnections) socket.destroy();
    else open.add(socket.once('close', () => open.delete(socket)));
    if (!closed) server.emit(socket.destroyed ? 'drop' : 'connection', socket);
  };
  try {
    const listener: StreamListener & Holder = await streams.listen(accept);
    if (typeof listener?.close !== 'function') throw new Error('it must return an object with the method close');
    const close = (): Promise<unknown> => {
      closed = true;
      return (async () => await listener.close())().catch((error: unknown) => server.emit('error', Object(error)));
    };
    return { close, ref: () => listener.ref?.(), unref: () => listener.unref?.() };
  } catch (cause) {
    closed = true;
    throw new CoterieError('ERR_LISTEN', { message: `streams.listen failed: ${describeThrown(cause)}`, cause });
  }
}
