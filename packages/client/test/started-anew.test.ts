import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from '@coterie/peer';
import { createRegistry } from '@coterie/recipes';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../src/index.js';

it('a watch from a future revision survives a restart of its member', async () => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-later-'));
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const open = async (): Promise<Peer> => {
    const peer = await openPeer({
      name: 'a',
      dataDir: dir,
      listen: { port },
      cluster: { id: 'later', peers: { a: url } },
    });
    await peer.ready();
    return peer;
  };
  const before = await open();
  const client = await connect({ urls: [url], cluster: { id: 'later' }, requestTimeoutMs: 5_000 });
  const { revision } = await client.put('k', 'v');
  const watch = client.watch('k', { fromRevision: revision + 3 });
  const first = watch.next();
  await client.put('k', 'v');
  await before.close();
  const after = await open();
  try {
    for (let at = 0; at < 3; at++) await client.put('k', 'v');
    expect((await first).value?.revision).toBe(revision + 3);
  } finally {
    await client.close();
    await after.close();
    fs.rmSync(dir, { recursive: true, maxRetries: 5 });
  }
});

it('after an in-memory cluster restarts empty, a watch fails with ERR_FUTURE_REVISION and reads work', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warned.mockRestore());
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const open = async (): Promise<Peer> => {
    const peer = await openPeer({
      name: 'a',
      dataDir: ':memory:',
      listen: { port },
      cluster: { id: 'anew', peers: { a: url } },
    });
    await peer.ready();
    return peer;
  };
  const before = await open();
  const client = await connect({ urls: [url], cluster: { id: 'anew' }, requestTimeoutMs: 5_000 });
  const watch = client.watch({ prefix: 'k' });
  const first = watch.next();
  for (let at = 0; at < 9; at++) await client.put('k', `${at}`);
  await first;
  const rest = (async (): Promise<number> => {
    let seen = 0;
    for await (const { events } of watch) seen += events.length;
    return seen;
  })().catch((error: unknown) => error);
  await before.close();
  const after = await open();
  try {
    expect(await rest).toMatchObject({ code: 'ERR_FUTURE_REVISION' });
    await client.put('k', 'new');
    const again = client.watch({ prefix: 'k' }, { initial: true });
    expect((await again.next()).value).toBeDefined();
    await again.return?.();
    expect((await client.get('k'))?.value).toBe('new');
    expect((await client.get('k', { consistency: 'serializable' }))?.value).toBe('new');
    expect(warned.mock.calls.map(([text]) => text)).toContainEqual(expect.stringMatching(/are lost.*Acquire/));
  } finally {
    await client.close();
    await after.close();
  }
});

it("a registration obeys an operator's maintenance order after the cluster restarts at a lower revision", async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const open = (): Promise<Peer> =>
    openPeer({ name: 'a', dataDir: ':memory:', listen: { port }, cluster: { id: 'anew', peers: { a: url } } });
  let peer = await open();
  for (let at = 0; at < 30; at++) await peer.put('k', 'v');
  const client = await connect({ urls: [url], cluster: { id: 'anew' } });
  try {
    const instance = { name: 'pay', id: 'one', address: '127.0.0.1', port: 80 };
    const registration = await createRegistry(client, { ttlMs: 3_000 }).register(instance);
    await peer.close();
    peer = await open();
    const key = '~recipes/service/pay/one';
    await expect.poll(() => peer.get(key), { timeout: 20_000 }).toBeDefined();
    await peer.put(key, JSON.stringify({ ...instance, order: 'maintenance' }), { lease: 'keep' });
    await expect.poll(() => registration.status, { timeout: 10_000 }).toBe('maintenance');
  } finally {
    await client.close();
    await peer.close();
  }
}, 60_000);
