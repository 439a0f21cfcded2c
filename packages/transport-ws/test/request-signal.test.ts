import { getEventListeners } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { WsTransport } from '../src/index.js';

async function started(id: number): Promise<WsTransport> {
  const transport = new WsTransport({ listen: { port: 0 } });
  onTestFinished(() => transport.close());
  await transport.start({
    self: { id, name: `n${id}`, address: 'ws://127.0.0.1' },
    clusterId: 'c',
    onMessages: () => undefined,
    onBytes: () => undefined,
    onSnapshot: () => Promise.reject(new Error('no snapshots')),
    onUnreachable: () => undefined,
    onRequest: (_caller, bytes) => bytes,
  });
  return transport;
}

it('request() leaves no abort listener on its signal after the response', async () => {
  const [a, b] = [await started(1), await started(2)];
  const { signal } = new AbortController();
  await a.request({ address: b.address! }, Uint8Array.of(1), { signal });
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});
