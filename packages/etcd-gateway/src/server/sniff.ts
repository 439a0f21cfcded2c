import type { Socket } from 'node:net';
import { clearTimeout, setTimeout } from '@coterie/system';
import { prefaceBytes } from './first-request.js';

/** Every HTTP/2 connection starts with these bytes, and no HTTP/1.1 request does (RFC 9113 §3.4). */
const http2Preface = 'PRI ';
/** How long a connection may stay undecided. A gRPC client sends its preface even if it has no call yet. */
const undecidedMs = 10_000;

/** Reads the first bytes of a connection to find its protocol, and puts them back. The socket is then paused. */
export function sniff(socket: Socket, decided: (protocol: 'http1' | 'http2') => void): void {
  let head: Buffer = Buffer.alloc(0);
  const onData = (chunk: Buffer): void => {
    head = Buffer.concat([head, chunk]);
    const http2 = http2Preface.startsWith(head.toString('latin1', 0, http2Preface.length));
    if (http2 && head.length <= prefaceBytes) return;
    clearTimeout(timer);
    socket.off('data', onData).pause().unshift(head);
    head = Buffer.alloc(0);
    decided(http2 ? 'http2' : 'http1');
  };
  const timer = setTimeout(() => socket.destroy(), undecidedMs);
  // A reset is followed by 'close'. Without a listener it would crash the application.
  socket.on('error', () => undefined);
  socket.once('close', () => clearTimeout(timer)).on('data', onData);
}
