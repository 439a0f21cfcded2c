import type { Socket } from 'node:net';
import { clearTimeout, setTimeout } from '@coterie/system';
import { firstSettings, openingBytes, repairOpening, startsLikeGo } from './first-request.js';

/** Every HTTP/2 connection starts with these bytes, and no HTTP/1.1 request does (RFC 9113 §3.4). */
const http2Preface = 'PRI ';
/** How long a connection may stay undecided. An idle gRPC client is then passed on, and any other one is closed. */
const undecidedMs = 10_000;
/** Above what flow control lets a client send before it has the server's settings. */
const headBytesMax = 256 * 1024;
/** While all undecided connections of the process hold more than this, each may hold only `smallHeadBytes`. */
const heldBytesMax = 8 << 20;
const smallHeadBytes = 4 << 10;

let heldBytes = 0;

/** Reads the first bytes of a connection to find its protocol, and puts them back. The socket is then paused. */
export function sniff(socket: Socket, decided: (protocol: 'http1' | 'http2') => void): void {
  let head: Buffer = Buffer.alloc(0);
  let repairing = false;
  const release = (): void => {
    clearTimeout(timer);
    heldBytes -= head.length;
    head = Buffer.alloc(0);
  };
  const pass = (protocol: 'http1' | 'http2', bytes: Buffer): void => {
    release();
    socket.off('data', onData).pause().unshift(bytes);
    decided(protocol);
  };
  const repair = (idle: boolean): void => {
    const repaired = repairing ? repairOpening(head, idle) : undefined;
    if (repaired !== undefined) pass('http2', repaired);
    else if (idle || head.length > (heldBytes > heldBytesMax ? smallHeadBytes : headBytesMax)) socket.destroy();
  };
  const onData = (chunk: Buffer): void => {
    head = Buffer.concat([head, chunk]);
    heldBytes += chunk.length;
    if (!http2Preface.startsWith(head.toString('latin1', 0, http2Preface.length))) pass('http1', head);
    else if (head.length < openingBytes) return;
    else if (!startsLikeGo(head)) pass('http2', head);
    else {
      if (!repairing) socket.write(firstSettings);
      repairing = true;
      repair(false);
    }
  };
  const timer = setTimeout(() => repair(true), undecidedMs);
  // A reset is followed by 'close'. Without a listener it would crash the application.
  socket.on('error', () => undefined);
  socket.once('close', release).on('data', onData);
}
