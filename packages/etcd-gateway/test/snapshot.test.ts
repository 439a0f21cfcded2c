import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { readBackup } from '@coterie/mvcc/parts';
import { expect, it, onTestFinished } from 'vitest';
import { etcdStatus, EtcdClient, serve } from './gateway.js';

const secret = 'a secret that is long enough for a client';
const clients = {
  app: { secret, roles: { 'app/': 'write' } },
  backup: { secret: `${secret} too`, roles: { '': 'read' } },
} as const;

it('streams a backup in small messages, padded to 512 bytes and followed by its SHA-256', async () => {
  const { gateway, peer } = await serve();
  await peer.put('large', 'x'.repeat(500_000));
  const lines = (await (await fetch(`${gateway.url}/v3/maintenance/snapshot`, { method: 'POST' })).text()).trim();
  const blobs = lines.split('\n').map((line) => Buffer.from(JSON.parse(line).result.blob ?? '', 'base64'));
  expect(Math.max(...blobs.map(({ length }) => length))).toBe(128 * 1024);
  const padded = Buffer.concat(blobs.slice(0, -1));
  expect(padded.length % 512).toBe(0);
  expect(blobs.at(-1)).toEqual(createHash('sha256').update(padded).digest());
  let last: unknown;
  for await (last of readBackup(Readable.from(blobs)));
  expect(last).toMatchObject({ kind: 'end', keys: 1 });
});

it('needs read on all keys for a snapshot and for the size, which is never 0', async () => {
  const { client: app, gateway, peer } = await serve({}, { clients });
  await app.login('app', secret);
  const backup = await new EtcdClient(gateway.port).login('backup', clients.backup.secret);
  const smallest = { dbSize: 4096, dbSizeInUse: 4096 };
  expect(await backup.call('Maintenance/Status')).toMatchObject(smallest);
  await peer.put('large', 'x'.repeat(10_000));
  expect(await app.call('Maintenance/Status')).toMatchObject(smallest);
  expect((await backup.call('Maintenance/Status'))['dbSize']).toBeGreaterThan(10_000);
  await expect(app.stream('Maintenance/Snapshot').ask({})).rejects.toMatchObject(etcdStatus(7, 'permission denied'));
  expect(await backup.stream('Maintenance/Snapshot').ask({})).toHaveProperty('blob');
});

it('waits for clients that do not read, and limits their number until they leave', async () => {
  const { gateway, peer } = await serve();
  // More than the socket buffers take.
  for (let i = 0; i < 24; i++) await peer.put(`k${i}`, 'x'.repeat(1_000_000));
  const start = async (): Promise<IncomingMessage> => {
    const call = request(`${gateway.url}/v3/maintenance/snapshot`, { method: 'POST', agent: false }).end();
    onTestFinished(() => void call.destroy());
    const [response] = (await once(call, 'response')) as [IncomingMessage];
    return response.on('error', () => undefined);
  };
  const [first] = [await start(), await start()];
  const refused = await start();
  expect(refused.statusCode).toBe(429);
  expect((await refused.toArray()).join('')).toContain('limit snapshots');
  first.destroy();
  await expect.poll(async () => (await start()).statusCode, { interval: 5, timeout: 20_000 }).toBe(200);
});
