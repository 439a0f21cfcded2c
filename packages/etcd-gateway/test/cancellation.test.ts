import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { CoterieError } from '@coterie/errors';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { expect, it, vi } from 'vitest';
import { EtcdClient, serve } from './gateway.js';

/** A gateway whose engine completes no write, as on a partitioned member. */
async function stalled() {
  const served = await serve();
  const signals: (AbortSignal | undefined)[] = [];
  vi.spyOn(gatewayHostOf(served.peer).engine, 'write').mockImplementation((_, { signal }) => {
    signals.push(signal);
    const error = new CoterieError('ERR_ABORTED', { message: 'aborted', outcome: 'unknown' });
    return new Promise((_resolve, reject) => signal?.addEventListener('abort', () => reject(error)));
  });
  const aborted = () => expect.poll(() => signals.map((signal) => signal?.aborted), { timeout: 3_000 });
  const put = (init: RequestInit) =>
    fetch(`${served.gateway.url}/v3/kv/put`, { method: 'POST', body: '{"key":"YQ=="}', ...init });
  return { ...served, aborted, put };
}

it('aborts every kind of write when its gRPC connection closes', async () => {
  const { gateway, aborted } = await stalled();
  const near: Socket[] = [];
  const proxy = createServer((socket) => {
    const far = connect(gateway.port, '127.0.0.1').on('error', () => undefined);
    near.push(socket.on('error', () => undefined).on('close', () => far.destroy()));
    socket.pipe(far).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const proxied = new EtcdClient((proxy.address() as AddressInfo).port);
  const calls = Promise.allSettled([
    proxied.call('KV/Put', { key: 'a' }),
    proxied.call('KV/DeleteRange', { key: 'a' }),
    proxied.call('KV/Txn', { success: [{ request_put: { key: 'a' } }] }),
    proxied.call('KV/Compact', { revision: 1 }),
    proxied.call('Lease/LeaseGrant', { TTL: 5 }),
    proxied.call('Lease/LeaseRevoke', { ID: 1 }),
    proxied.stream('Lease/LeaseKeepAlive').ask({ ID: 1 }),
  ]);
  await aborted().toEqual(new Array(7).fill(false));
  proxy.close();
  for (const socket of near) socket.destroy();
  await calls;
  await aborted().toEqual(new Array(7).fill(true));
});

it('aborts a write at its gRPC deadline', async () => {
  const { client, aborted } = await stalled();
  await client.call('KV/Range', { key: 'a' });
  await expect(client.call('KV/Put', { key: 'a' }, { deadline: Date.now() + 500 })).rejects.toThrow();
  await aborted().toEqual([true]);
});

it('aborts a write when its JSON client disconnects', async () => {
  const { put, aborted } = await stalled();
  const leaving = new AbortController();
  const response = put({ signal: leaving.signal });
  await aborted().toEqual([false]);
  leaving.abort();
  await expect(response).rejects.toThrow();
  await aborted().toEqual([true]);
});

it('aborts a JSON write after its Grpc-Timeout, and refuses a malformed one', async () => {
  const { put, aborted } = await stalled();
  const response = put({ headers: { 'grpc-timeout': '20m' } });
  await aborted().toEqual([true]);
  expect(await (await response).json()).toMatchObject({ message: 'etcdserver: request timed out' });
  expect((await put({ headers: { 'grpc-timeout': 'soon' } })).status).toBe(400);
});
