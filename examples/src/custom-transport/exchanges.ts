// The exchanges that have a socket of their own: requests, with which new members join, and incoming snapshots.
import type * as raft from 'coterie/raft';
import type net from 'node:net';
import { type Frames, frames, kinds, write, writePosition } from './frames.js';

/** Sends one request after the hello, and resolves with the response. */
export async function ask(socket: net.Socket, bytes: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
  const abort = (): void => void socket.destroy();
  signal.addEventListener('abort', abort, { once: true });
  try {
    signal.throwIfAborted();
    write(socket, kinds.bytes, bytes);
    const { value } = await frames(socket).next();
    if (value === undefined) throw new Error('it closed the connection without a response');
    return value.body;
  } finally {
    signal.removeEventListener('abort', abort);
    socket.destroy();
  }
}

/** Answers one request. This transport has no authentication, so every caller may become a member. */
export async function answer(
  handler: raft.TransportHandler,
  name: string,
  socket: net.Socket,
  incoming: Frames,
): Promise<void> {
  const { value } = await incoming.next();
  const response = value && handler.onRequest?.({ name, credential: 'cluster' }, value.body);
  if (response === undefined) return;
  write(socket, kinds.bytes, response);
  // The caller closes the socket once it has read the response.
  await incoming.next();
}

export async function receiveSnapshot(
  open: (signal: AbortSignal) => Promise<raft.SnapshotSink>,
  socket: net.Socket,
  incoming: Frames,
): Promise<void> {
  const over = new AbortController();
  let committing = false;
  socket.once('close', () => committing || over.abort());
  const sink = await open(over.signal);
  try {
    let at = sink.offset;
    writePosition(socket, at);
    for await (const { kind, body } of incoming) {
      if (committing) return;
      committing = kind === kinds.commit;
      await (committing ? sink.commit() : sink.write(body));
      if (committing) write(socket, kinds.committed);
      else writePosition(socket, (at += body.length));
    }
  } finally {
    if (!committing) await sink.abort();
  }
}
