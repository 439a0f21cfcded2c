import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { ServedCluster } from '../src/hostile/served-cluster.js';
import { inputs, tryInput } from '../src/hostile/trial.js';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-hostile-'));
const cluster = new ServedCluster(folder);

// A loaded machine must not depose the leader.
beforeAll(() => cluster.start(3_000), 180_000);

beforeEach(async () => {
  if ((await cluster.term().catch(() => undefined)) === undefined) await cluster.restart();
});

afterAll(async () => {
  await cluster.close();
  fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 });
});

for (const input of inputs) {
  for (const account of input.accounts) {
    it(`a leader survives ${input.name} from ${account ?? 'a caller without credentials'}`, async () => {
      await input.prepare?.(cluster);
      expect((await tryInput(cluster, input, account)).faults).toEqual([]);
    }, 120_000);
  }
}
