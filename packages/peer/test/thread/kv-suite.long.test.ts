import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { kvSuite, type KvUnderTest } from '../../../kv/test/suite/kv-suite.js';
import { afterAll, it } from 'vitest';
import { openPeer } from '../../src/index.js';

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-thread-suite-'));
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

async function make(): Promise<KvUnderTest> {
  const dataDir = fs.mkdtempSync(path.join(root, 'peer-'));
  const kv = await openPeer({ name: 'a', dataDir, cluster: { id: 'suite', solo: true }, thread: true });
  return { kv, close: () => kv.close() };
}

kvSuite('thread', make, it);
