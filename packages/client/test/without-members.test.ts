import { freePort } from '@coterie/examples/free-ports';
import { openPeer } from '@coterie/peer';
import { expect, it } from 'vitest';
import { connect } from '../src/index.js';

it('iterate fails with ERR_NO_LEADER, like get, when no member is reachable', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'gone', peers: { a: url } },
  });
  await peer.ready();
  // The timeout also limits the first connection.
  const client = await connect({ urls: [url], cluster: { id: 'gone' }, requestTimeoutMs: 2_000 });
  await client.put('k', 'v', { timeoutMs: 30_000 });
  await peer.close();
  const iterate = async (): Promise<void> => {
    for await (const { key } of client.iterate({ prefix: 'k' })) expect.unreachable(key);
  };
  const reads = [iterate(), client.get('k')];
  await Promise.all(reads.map((read) => expect(read).rejects.toMatchObject({ code: 'ERR_NO_LEADER' })));
  await client.close();
});
