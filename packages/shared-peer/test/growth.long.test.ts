import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openSharedPeer, type SharedPeer } from 'coterie';
import { temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { secret } from './hosts.js';

it.each(['join', 'peers and join'])('grows from a solo directory to three machines with %s', async (way) => {
  const folder = temporaryFolder();
  const ports = await freePorts(3);
  const join = ports.map((port) => `wss://127.0.0.1:${port}`);
  const peers = { a: join[0]!, b: join[1]!, c: join[2]! };
  const open = async (name: keyof typeof peers): Promise<SharedPeer> => {
    const shared = await openSharedPeer({
      ...{ name, dataDir: path.join(folder, name) },
      listen: { port: ports['abc'.indexOf(name)]!, tls: 'secret' },
      cluster: way === 'join' ? { id: 'shop', secret, join } : { id: 'shop', secret, join, peers },
    });
    onTestFinished(() => shared.close());
    return shared;
  };
  const solo = await openSharedPeer({
    name: 'a',
    dataDir: path.join(folder, 'a'),
    cluster: { id: 'shop', solo: true },
  });
  await solo.put('orders/1', 'chair');
  await solo.close();

  // The empty machines start first. They are a majority of the list, and get several election timeouts.
  const [b, c] = await Promise.all([open('b'), open('c')]);
  await sleep(4_000);
  for (const { peer } of [b, c]) expect(peer!.status()).toMatchObject({ state: 'starting', revision: 0 });

  const a = await open('a');
  await vi.waitFor(
    async () => {
      const voters = (await a.members.list()).filter(({ voter }) => voter).map(({ name, url }) => [name, url]);
      expect(Object.fromEntries(voters)).toEqual(peers);
    },
    { timeout: 40_000, interval: 100 },
  );
  await a.close();
  await b.put('orders/2', 'table');
  expect((await c.range({ prefix: 'orders/' })).entries.map(({ value }) => value)).toEqual(['chair', 'table']);
});
