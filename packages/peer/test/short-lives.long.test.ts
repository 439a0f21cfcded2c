import fs from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';
import { openPeer } from '../src/index.js';

const dataDir = path.join(temporaryDirectory(), 'short');
const solo = { name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } } as const;

it('a peer that is restarted after each burst of writes keeps its log below 70 MB', async () => {
  const value = 'x'.repeat(50_000);
  for (let life = 0; life < 7; life++) {
    await using peer = await openPeer({ ...solo, dataDir });
    await peer.ready();
    await Promise.all(Array.from({ length: 200 }, (_, at) => peer.put(`k${at % 20}`, value)));
  }
  const folder = path.join(dataDir, 'wal');
  const log = fs.readdirSync(folder).map((name) => fs.statSync(path.join(folder, name)).size);
  // The log holds the last two runs, plus one preallocated segment.
  expect(log.reduce((sum, bytes) => sum + bytes, 0)).toBeLessThan(70_000_000);
}, 180_000);
