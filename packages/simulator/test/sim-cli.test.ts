import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

function run(program: string, args: readonly string[]) {
  const file = fileURLToPath(new URL(program, import.meta.url));
  const { status, stdout, stderr } = spawnSync(process.execPath, [file, ...args], { encoding: 'utf8' });
  return { status, stdout, stderr };
}

describe.each([
  { command: 'sim', program: '../build/sim-cli.js', option: '--recipes', bad: ['--world', 'flat'] },
  {
    command: 'sim --mutants',
    program: '../../../scripts/mutation/check-mutants.mjs',
    option: '--fresh',
    bad: ['--only', 'flat'],
  },
])('$command', ({ program, option, bad }) => {
  it('prints its usage for --help', () => {
    const { status, stdout, stderr } = run(program, ['--help']);
    expect([status, stderr]).toEqual([0, '']);
    expect(stdout).toMatch(/^Usage: npm run sim/);
    expect(stdout).toContain(option);
  });

  it.each([
    [['--sedes', '3'], '--sedes'],
    [['--seed', '--jobs', '1'], '--seed'],
    [['--jobs', '0'], '--jobs'],
    [bad, 'flat'],
  ])('rejects %j in one line', (args, named) => {
    const { status, stdout, stderr } = run(program, args);
    expect([status, stdout]).toEqual([2, '']);
    expect(stderr).toMatch(/^sim: [^\n]+--help[^\n]*\n$/);
    expect(stderr).toContain(named);
  });
});

it('lists the recipes when --recipe names an unknown one', () => {
  const { status, stderr } = run('../build/sim-cli.js', ['--recipe', 'flat']);
  expect(status).toBe(2);
  expect(stderr).toMatch(/job queue, not 'flat'/);
});
