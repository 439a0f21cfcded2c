import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import type { RecipeRow } from '../src/recipes/recipe-report.js';
import { redis } from '../src/systems/redis.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));

it.skipIf(lacks({ 'redis-server': redis.unavailable() === undefined }))(
  'measures a recipe cold and warm, on three members and on one, beside Redis and a stored release',
  { timeout: 240_000 },
  async () => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
    onTestFinished(() => fs.rmSync(folder, { recursive: true }));
    const json = path.join(folder, 'limiter.json');
    const args = ['limiter', '--quick', '--cases', 'exact', '--against', '0.9.0', '--json', json, '--data', folder];
    const { stdout } = await promisify(execFile)(process.execPath, [main, ...args]);
    const { rows } = JSON.parse(fs.readFileSync(json, 'utf8')) as { rows: RecipeRow[] };
    expect(rows.map(({ system, ratios = [] }) => [system, ...ratios.map(({ against }) => against)])).toEqual([
      ['coterie', 'redis', 'other'],
      ['other', 'redis'],
      ['redis'],
      ['coterie-solo', 'redis-solo', 'other-solo'],
      ['other-solo', 'redis-solo'],
      ['redis-solo'],
    ]);
    for (const row of rows) expect(Math.min(row.opsPerSec, row.cold.opsPerSec)).toBeGreaterThan(0);
    expect(rows[0]!.unresolved).toBe(true);
    expect(stdout).toContain('limiter: cold operations per second, one process');
    expect(fs.readdirSync(folder)).toEqual(['limiter.json']);
  },
);
