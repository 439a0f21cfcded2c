import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { type Kv, openPeer } from '../../src/index.js';
import { openStore } from '../../src/mvcc.js';
import { installRelease } from './released-build.mjs';

const current = { openPeer, openStore };
type Open = (build: typeof current, dir: string) => Promise<Kv & { close(): Promise<void> }>;

test.each<[string, Open]>([
  ['peer', (build, dataDir) => build.openPeer({ name: 'a', dataDir, cluster: { id: 'swap', solo: true } })],
  ['store', (build, dir) => build.openStore({ dir })],
])('a %s that 0.4.0 halted on a put and delete in a full lease opens, with both applied', async (_, open) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-stopped-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  installRelease('34cc108', folder);
  const load = (file: string) =>
    import(/* @vite-ignore */ pathToFileURL(path.join(folder, 'node_modules/coterie/dist', file)).href);
  const old = await open({ ...(await load('index.js')), ...(await load('mvcc.js')) }, path.join(folder, 'data'));
  const lease = await old.lease({ ttlMs: 600_000 });
  for (let at = 0; at < 10_000; at += 100)
    await old.txn({ success: Array.from({ length: 100 }, (_, n) => old.op.put(`online/${at + n}`, '', { lease })) });
  const swap = old.txn({ success: [old.op.put('online/new', '', { lease }), old.op.delete('online/0')] });
  await expect(swap).rejects.toThrow('a lease has no more keys');
  await old.close().catch(() => undefined);

  const kv = await open(current, path.join(folder, 'data'));
  onTestFinished(() => kv.close());
  await kv.put('other', '1');
  expect([await kv.get('online/0'), await kv.get('online/new')]).toMatchObject([undefined, { lease: lease.id }]);
  expect(await kv.range({ prefix: 'online/' }, { countOnly: true })).toMatchObject({ count: 10_000 });
});
