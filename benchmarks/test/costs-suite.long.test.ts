import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { CostRow } from '../src/costs/report.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));

describe('the costs suite', { timeout: 300_000 }, () => {
  it('compares this build with a stored release', async () => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
    onTestFinished(() => fs.rmSync(folder, { recursive: true }));
    const json = path.join(folder, 'costs.json');
    const args = ['costs', '--quick', '--against', '0.9.0', '--cases', 'put,worker-get,reopen', '--keys', '2000'];
    await promisify(execFile)(process.execPath, [main, ...args, '--json', json, '--data', folder]);

    const { costs } = JSON.parse(fs.readFileSync(json, 'utf8')) as { costs: CostRow[] };
    const [write, read] = [
      { commits: 1, reads: 0 },
      { commits: 0, reads: 1 },
    ];
    expect(costs.map(({ counts }) => counts)).toMatchObject([[write, write], [read, read], []]);
    for (const { promises, heapBytes } of costs.flatMap(({ counts }) => counts)) {
      expect(promises).toBeGreaterThan(1);
      expect(heapBytes).toBeGreaterThan(256);
    }
    for (const { cpu } of costs) expect(cpu?.ratio).toBeGreaterThan(0);
    expect(fs.readdirSync(folder)).toEqual(['costs.json']);
  });
});
