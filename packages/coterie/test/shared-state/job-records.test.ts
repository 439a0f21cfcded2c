import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createQueue } from '../../src/index.js';
import { openStore, restoreStore } from '../../src/mvcc.js';

const page = `pages/delayed/${'0'.repeat(24)}/steps/1.job`;
const hourMs = 3_600_000;

// Beyond 1,000 leases, a backup encodes them in slices.
it.each([1, 1_100])('a backup of %i delayed jobs records which keys are jobs', async (length) => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-jobs-'));
  onTestFinished(() => fs.rmSync(dir, { recursive: true, force: true }));
  const [file, restoredDir] = [path.join(dir, 'backup'), path.join(dir, 'restored')];
  const store = await openStore({ dir: ':memory:' });
  await createQueue(store, { name: 'q' }).addBulk(Array.from({ length }, (_, data) => ({ data, delayMs: hourMs })));
  await store.put(page, 'a cached page', { ttlMs: hourMs });
  await store.backup(fs.createWriteStream(file));
  await store.close();

  await restoreStore(fs.createReadStream(file), { dir: restoredDir });
  const restored = await openStore({ dir: restoredDir });
  onTestFinished(() => restored.close());
  const { entries } = await restored.range({ gte: 'a' });
  await Promise.all(entries.map(async ({ lease }) => (await restored.attachLease(lease!)).revoke()));
  expect(await createQueue(restored, { name: 'q' }).counts()).toMatchObject({ waiting: length, delayed: 0 });
  expect((await restored.range({ prefix: 'pages/' })).entries).toEqual([]);
});
