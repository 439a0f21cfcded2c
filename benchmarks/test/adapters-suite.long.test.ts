import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { adaptersSuite } from '../src/adapters/adapters-suite.js';
import type { RecipeRow } from '../src/recipes/recipe-report.js';
import { redis } from '../src/systems/redis.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));

async function expectRows(systems: readonly string[]): Promise<string> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const json = path.join(folder, 'adapters.json');
  const args = ['adapters', '--quick', '--systems', systems.join(), '--json', json, '--data', folder];
  const { stdout } = await promisify(execFile)(process.execPath, [main, ...args]);
  const { rows } = JSON.parse(fs.readFileSync(json, 'utf8')) as { rows: RecipeRow[] };
  expect(rows.map((row) => [row.case, row.system, row.opsPerSec > 0, row.p99Us! >= row.p50Us!])).toEqual(
    adaptersSuite.cases.flatMap((name) => systems.map((system) => [name, system, true, name.endsWith('-1')])),
  );
  for (const { cold } of rows) expect(cold.opsPerSec).toBeGreaterThan(0);
  expect(fs.readdirSync(folder)).toEqual(['adapters.json']);
  return stdout;
}

describe('the adapters suite', { timeout: 240_000 }, () => {
  it('measures Coterie alone', async () => {
    expect(await expectRows(['coterie'])).toMatch(/^broadcast-256: .* [\d,]+ unresolved +- +-$/m);
  });

  it.skipIf(lacks({ 'redis-server': redis.unavailable() === undefined }))('compares it with Redis', async () => {
    expect(await expectRows(['coterie', 'redis'])).toMatch(/^broadcast-256: .* [\d,]+ +[\d,]+ +[\d.]+ unresolved$/m);
  });
});
