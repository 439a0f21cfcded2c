import { freePort } from '@coterie/examples/free-ports';
import { openPeer } from '@coterie/peer';
import { expect, it } from 'vitest';
import { connect } from '../src/index.js';

it('an iteration ends like every read when no member is there', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const peer = await openPeer({ name: 'a', listen: { port }, cluster: { id: 'gone', peers: { a: url } } });
  await peer.ready();
  const client = await connect({ urls: [url], cluster: { id: 'gone' }, requestTimeoutMs: 300 });
  await client.put('k', 'v');
  await peer.close();
  const iterate = async (): Promise<void> => {
    for await (const { key } of client.iterate({ prefix: 'k' })) expect.unreachable(key);
  };
  await expect(iterate()).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
  await expect(client.get('k')).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
  await client.close();
});
