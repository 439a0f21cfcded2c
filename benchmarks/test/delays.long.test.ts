import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { lacks } from '@coterie/test-support/requirements';
import { expect, it, onTestFinished } from 'vitest';
import { canDelaySyncs } from '../src/delays/delays.js';
import type { Run } from '../src/report/run.js';
import type { Row } from '../src/row.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));

it.skipIf(lacks({ strace: canDelaySyncs() }))(
  'delays the links and syncs of every system',
  { timeout: 600_000 },
  async () => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
    onTestFinished(() => fs.rmSync(folder, { recursive: true }));
    const json = path.join(folder, 'run.json');
    const args = 'network --rtt-ms 20 --sync-ms 30 --clients 3 --repeat 1 --seconds 0.9'.split(' ');
    await promisify(execFile)(process.execPath, [main, ...args, '--json', json]);
    const run = JSON.parse(fs.readFileSync(json, 'utf8')) as Run;
    expect(run.delays).toEqual({ rttMs: 20, syncMs: 30 });
    expect(run.rows).toHaveLength(3 * (3 - run.skipped!.length));
    for (const row of run.rows as Row[]) {
      expect(row.errors).toBe(0);
      // Only lower bounds, which a slow machine cannot break.
      const leastUs = row.case === 'spread-get' ? 20_000 : 50_000;
      if (row.opsPerSec > 0) expect(row.p50Us, `${row.case} of ${row.system}`).toBeGreaterThanOrEqual(leastUs);
    }
  },
);
