import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from '@coterie/peer';
import { expect, it } from 'vitest';
import { connect } from '../src/index.js';

it("reads and writes fail with ERR_UNAUTHENTICATED after a connected client's secret is replaced", async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const open = async (secret: string): Promise<Peer> => {
    const cluster = { id: 'shut-out', secret: 'the secret of the cluster itself', peers: { a: url } };
    const peer = await openPeer({
      dataDir: ':memory:',
      ...{ name: 'a', listen: { port }, cluster },
      clients: { app: { secret, roles: { '': 'write' } } },
    });
    await peer.ready();
    return peer;
  };
  const before = await open('the secret of yesterday');
  const cluster = { id: 'shut-out', secret: 'the secret of yesterday' };
  const client = await connect({ name: 'app', urls: [url], cluster, requestTimeoutMs: 1_500 });
  await client.put('k', 'v');
  await before.close();
  const after = await open('the secret of today');
  const told = { code: 'ERR_UNAUTHENTICATED', message: expect.stringContaining('secret') as string };
  try {
    await expect(client.put('k', 'w')).rejects.toMatchObject({ ...told, outcome: expect.any(String) as string });
    await expect(client.get('k')).rejects.toMatchObject(told);
  } finally {
    await client.close();
    await after.close();
  }
});
