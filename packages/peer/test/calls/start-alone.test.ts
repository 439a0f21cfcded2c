import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, test } from 'vitest';
import { openPeer, type ClusterOptions } from '../../src/index.js';

// The election timeout far exceeds the request timeout, so a call that waited for it would fail.
const electionTimeoutMs = 600_000;
const list = { id: 'alone', peers: { a: 'ws://127.0.0.1:1' } };

test.each<[string, ClusterOptions, object]>([
  ['a solo peer', { id: 'alone', solo: true }, {}],
  ['a solo peer with lease reads', { id: 'alone', solo: true }, { leaseReads: true }],
  ['the only peer of a static list', list, { listen: { port: 0, host: '127.0.0.1' } }],
])('%s serves without waiting for an election timeout, on every start', async (_what, cluster, more) => {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-alone-'));
  for (let start = 1; start <= 3; start++) {
    const peer = await openPeer({ name: 'a', dataDir: path.join(root, 'a'), cluster, electionTimeoutMs, ...more });
    await peer.ready({ timeoutMs: 10_000 });
    expect(await peer.add('starts', 1)).toMatchObject({ ok: true, value: start });
    expect((await peer.get('starts', { consistency: 'lease' }))?.value).toBe(String(start));
    await peer.close();
  }
  fs.rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});
