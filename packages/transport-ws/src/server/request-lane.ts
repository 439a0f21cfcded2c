import type { TransportCaller, TransportPeer } from '@coterie/raft';
import type { RawData, WebSocket } from 'ws';
import type { Handshake } from '../auth/handshake.js';
import { checkRequestHello, closeCodes, maxRequestBytes } from '../wire/hello.js';
import type { Hello, HelloContext, Verdict } from '../wire/hello.js';

/** What the listener needs to answer requests. */
export interface RequestHost {
  readonly judge: HelloContext;
  peersNamed(name: string): readonly TransportPeer[];
  /** Returns undefined if the request has no response. Never throws. */
  respond(caller: TransportCaller, request: Uint8Array): Uint8Array | undefined;
}

/**
 * Authenticates the sender of a request and answers it. The connection counts as pending until it closes, so the limits
 * and the timeout of pending connections bound it.
 *
 * @param welcome sends the welcome
 * @returns the refusal, if the sender is refused
 */
export function serveRequest(
  host: RequestHost,
  hello: Hello,
  handshake: Handshake,
  ws: WebSocket,
  welcome: () => void,
): Extract<Verdict, { ok: false }> | undefined {
  const refusal = checkRequestHello(hello, host.judge, handshake.ofRequest(hello));
  if (refusal !== undefined) return refusal;
  const { name } = hello.from;
  const caller = { name, credential: handshake.credentialOf(hello, host.peersNamed(name)) };
  ws.once('message', (data: RawData) => {
    const response = Buffer.isBuffer(data) && data.length <= maxRequestBytes ? host.respond(caller, data) : undefined;
    if (response !== undefined) ws.send(response);
    ws.close(closeCodes.done, 'done');
  });
  welcome();
  return undefined;
}
