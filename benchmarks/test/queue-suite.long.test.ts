import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import type { QueueRow } from '../src/queue/queue-report.js';
import { redis } from '../src/systems/redis.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));
const compared = ['add-bulk', 'drain-64', 'latency'];

async function expectRows(system: string, cases: readonly string[]): Promise<QueueRow[]> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const json = path.join(folder, 'queue.json');
  const args = ['queue', '--quick', '--jobs', '12', '--systems', system, '--cases', cases.join(), '--json', json];
  await promisify(execFile)(process.execPath, [main, ...args, '--data', folder]);
  const { rows } = JSON.parse(fs.readFileSync(json, 'utf8')) as { rows: QueueRow[] };
  expect(rows.map((row) => [row.case, row.system, row.opsPerSec > 0])).toEqual(
    cases.map((name) => [name, system, true]),
  );
  expect(fs.readdirSync(folder)).toEqual(['queue.json']);
  return rows;
}

describe('the queue suite', { timeout: 240_000 }, () => {
  it('measures Coterie, with the memory of each process', async () => {
    const large = (await expectRows('coterie', [...compared, 'backlog-large'])).at(-1);
    expect(large?.jobs).toBe(120);
    expect(large?.memory?.map(({ rss, heap }) => heap > 0 && rss > heap)).toEqual([true, true, true]);
  });

  it.skipIf(lacks({ 'redis-server': redis.unavailable() === undefined }))('measures BullMQ', async () => {
    const latency = (await expectRows('bullmq', compared)).at(-1)!;
    expect(latency.p99Us).toBeGreaterThanOrEqual(latency.usPerOp);
  });
});
