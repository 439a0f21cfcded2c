import { expect, it } from 'vitest';
import { GrowingCluster } from '../../peer/test/membership/growing-cluster.js';
import { connect } from '../src/index.js';

const patiently = { timeout: 30_000 };

it('a client does not follow a founder without a disk, if a voter that it never used has one', async () => {
  await using cluster = new GrowingCluster();
  const [id, url] = ['mixed', await cluster.url('a')];
  const founder = { dataDir: ':memory:', cluster: { id, peers: { a: url } } };
  const a = await cluster.open('a', founder);
  const b = await cluster.open('b', { cluster: { id, join: [url] } });
  await expect.poll(() => a.status().members.filter(({ voter }) => voter).length, patiently).toBe(2);
  await using client = await connect({ urls: [url], cluster: { id } });
  await client.put('owner', 'first');
  await Promise.all([a.close(), b.close()]);
  await cluster.open('a', founder);
  await expect(client.get('owner', { timeoutMs: 8000 })).rejects.toThrow('bootstrapped again, not restored');
}, 90_000);
