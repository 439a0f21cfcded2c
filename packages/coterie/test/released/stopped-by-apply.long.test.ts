// `halted.br` has a peer and a store of 0.4.0. Each has a lease with 10,000 keys, which is the limit. Its log ends with
// a transaction that adds one key to that lease and deletes another, at which the apply of 0.4.0 threw.
import { unpack } from '@coterie/test-support/archive';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type Kv, openPeer } from '../../src/index.js';
import { openStore } from '../../src/mvcc.js';
import { fixture } from './released-build.mjs';

const newPath = temporaryPaths();

test.each<[string, (dir: string) => Promise<Kv & { close(): Promise<void> }>]>([
  ['peer', (dataDir) => openPeer({ name: 'peer', dataDir, cluster: { id: 'released', solo: true } })],
  ['store', (dir) => openStore({ dir })],
])('a %s that 0.4.0 halted on a put and delete in a full lease opens, with both applied', async (name, open) => {
  const folder = newPath();
  unpack(fixture('34cc108', 'halted.br'), folder);
  const kv = await open(path.join(folder, name));
  onTestFinished(() => kv.close());
  await kv.put('other', '1');
  const [lease] = await kv.leases();
  expect([await kv.get('online/0'), await kv.get('online/new')]).toMatchObject([undefined, { lease: lease!.id }]);
  expect(await kv.range({ prefix: 'online/' }, { countOnly: true })).toMatchObject({ count: 10_000 });
});
