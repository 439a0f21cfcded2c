import type { Transport } from '@coterie/raft';

/** The transport of a solo peer. */
export const noTransport: Transport = {
  start: () => Promise.resolve(),
  send: () => undefined,
  sendBytes: () => undefined,
  sendSnapshot: () => Promise.resolve('failed'),
  setPeers: () => undefined,
  close: () => Promise.resolve(),
};
