import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Program, until } from '@coterie/test-support/programs';
import { has, lacks } from '@coterie/test-support/requirements';
import type { AppRow } from '../src/app/app-row.js';
import { appSuite } from '../src/app/app-suite.js';
import { redis, redisVersion } from '../src/systems/redis.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));
const needsRedis = { 'redis-server': redis.unavailable() === undefined };

function start(args: readonly string[], env: NodeJS.ProcessEnv = {}): { program: Program; folder: string } {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
  const command = [process.execPath, main, 'app', ...args, '--json', 'app.json', '--data', folder];
  const program = new Program(command, { cwd: folder, env });
  onTestFinished(async () => {
    await program.stop('SIGTERM');
    fs.rmSync(folder, { recursive: true });
  });
  return { program, folder };
}

async function measure(args: readonly string[], env?: NodeJS.ProcessEnv): Promise<{ rows: AppRow[]; stdout: string }> {
  const { program, folder } = start(['--quick', ...args], env);
  expect(await program.exited, program.stdout + program.stderr).toBe(0);
  expect(fs.readdirSync(folder)).toEqual(['app.json']);
  const { rows } = JSON.parse(fs.readFileSync(path.join(folder, 'app.json'), 'utf8')) as { rows: AppRow[] };
  for (const { system, opsPerSec, errors, saturated, scheduled } of rows) {
    expect([opsPerSec > 0, scheduled.p99Ms >= scheduled.p50Ms, errors]).toEqual([true, true, 0]);
    for (const costs of [saturated, scheduled]) {
      expect(costs.commitsPerRequest! > 0).toBe(system.startsWith('coterie'));
      expect(costs.cpuMsPerRequest! > 0).toBe(has('linux'));
    }
  }
  return { rows, stdout: program.stdout };
}

describe('the app suite', { timeout: 300_000 }, () => {
  it('measures Coterie alone if Redis is missing', async () => {
    const { rows, stdout } = await measure(['--cases', 'one-host'], { REDIS_BIN: 'no-redis-server' });
    expect(stdout).toContain('redis is skipped: there is no no-redis-server');
    expect(rows.map(({ system }) => system)).toEqual(['coterie', 'coterie-recommended']);
    const [usual, recommended] = rows.map(({ scheduled }) => scheduled.commitsPerRequest!);
    expect(recommended).toBeLessThan(usual!);
  });

  it.skipIf(lacks(needsRedis))('compares like options in both layouts', async () => {
    const { rows, stdout } = await measure([]);
    expect(rows.map((row) => [row.case, row.system])).toEqual(
      appSuite.cases.flatMap((layout) => appSuite.systems.map((system) => [layout, system])),
    );
    expect(stdout).toContain(`Redis ${redisVersion()!}\n`);
    expect(stdout).toMatch(/^coterie +[\d,]+ +[\d.]+ of redis-always unresolved, [\d.]+ of redis unresolved/m);
    expect(stdout).toMatch(/^coterie-recommended .* of redis-always-recommended .* of redis-recommended /m);
  });

  it.skipIf(lacks(needsRedis, 'linux'))('leaves no process or file behind when it is interrupted', async () => {
    const { program, folder } = start(['--cases', 'three-members', '--systems', 'redis,coterie']);
    const pid = program.child.pid!;
    const isSuspended = (child: string): boolean => fs.readFileSync(`/proc/${child}/stat`, 'utf8').includes(') T ');
    const childrenInTurns = (): string[] | undefined => {
      const all = fs.readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ');
      return all.some(isSuspended) ? all : undefined;
    };
    // Nine processes start and warm up first.
    const children = await until('the turns have begun', childrenInTurns, 240_000);
    await program.stop('SIGINT');
    expect(program.stderr).toContain('interrupted by SIGINT');
    expect(children).toHaveLength(9);
    expect(children.filter((child) => fs.existsSync(`/proc/${child}`))).toEqual([]);
    expect(fs.readdirSync(folder)).toEqual([]);
  });
});
