import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, test } from 'vitest';
import { openPeer } from '../../src/index.js';

test('a data directory can be reopened after a close that timed out or was not awaited', async () => {
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-reopen-'));
  const options = { name: 'a', dataDir, cluster: { id: 'x', solo: true as const } };
  const value = 'x'.repeat(3000);
  try {
    for (let round = 0; round < 4; round++) {
      const peer = await openPeer({ ...options, closeTimeoutMs: 1 });
      const written = peer.put('known', String(round));
      const ended = Promise.allSettled(Array.from({ length: 1000 }, (_, i) => peer.put(`k${i}`, value)));
      await written;
      const closed = peer.close();
      if (round % 2 === 0) await closed;
      await using next = await openPeer(options);
      expect((await next.get('known'))?.value).toBe(String(round));
      await Promise.all([ended, closed]);
    }
  } finally {
    fs.rmSync(dataDir, { recursive: true, force: true });
  }
});
