// Runs .ci/run with stand-ins for the programs that it calls.
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import config from '../../vitest.config.js';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** For each link in the maturity table's last column: test files without `.test.ts`, and patterns of commands. */
const generators: Record<string, (string | RegExp)[]> = {
  'simulator.md': [/ sim -- (--jobs 1 )?--seeds/, / sim -- --mutants/],
  'simulator.md#recipes': [/ sim -- --recipes/],
  'simulator.md#the-membership-world': [/ sim -- --world membership/],
  'simulator.md#the-operations-world': [/ sim -- --world operations/],
  'simulator.md#the-sequences-world': [/ sim -- --world sequences/],
  'testing.md#chaos-tests': ['examples/test/chaos/run.long'],
  'testing.md#the-soak-test': [/^npm run -s soak/],
  'testing.md#random-programs': [
    'packages/raft/test/core/random-cluster',
    'packages/store/test/store-property.long',
    'packages/mvcc/test/model/past-reads.long',
    'packages/mvcc/test/lease/lease-property',
    'packages/mvcc/test/watch/watch-property',
    'packages/coterie/test/etcd/differential.long',
  ],
  'testing.md#disk-fault-injection': [
    'packages/mvcc/test/faults/crash-everywhere.long',
    'packages/peer/test/recovery/crash-points',
  ],
  'testing.md#fuzzing': [
    'packages/mvcc/test/fuzz/fuzz.long',
    ...['wal', 'transport-ws', 'etcd-gateway'].map((name) => `packages/${name}/test/fuzz/fuzz`),
  ],
  'testing.md#generated-commands-for-apply': ['packages/mvcc/test/generated-apply/apply'],
  'testing.md#interrupted-reads': ['packages/coterie/test/streams/interrupted-reads'],
  'testing.md#a-fault-at-every-call-of-a-recipe': ['packages/coterie/test/sweep/all-cells'],
  'testing.md#a-fault-at-every-call-of-a-scheduled-backup': [
    'packages/backups/test/faults',
    'packages/backups/test/drill.long',
  ],
  'testing.md#the-same-scenario-on-two-releases': ['packages/coterie/test/compare/releases.long'],
  'testing.md#your-own-streams-and-state-machine': [
    'packages/coterie/test/own-streams/cluster.long',
    'packages/state-machine/test/generated',
  ],
};
const takeovers = ['open-shared-peer', 'reopening', 'workers'].map((name) => `packages/shared-peer/test/${name}.long`);

/** `CASES` holds further branches, for the commands that fail. */
const standIn = `#!/bin/sh
eval "case \\"\\$*\\" in $CASES esac"
case "$*" in
  'vitest list'*) printf '[long] %s.long.test.ts\\n' chosen other ;;
  *--shard*) printf ' chosen.long.test.ts (3 tests)\\n  Tests  2 passed | 1 skipped (3)\\n' ;;
  *) echo '  Tests  1 passed (1)' ;;
esac
`;

const projects = config.test?.projects as { test: { name: string; include: string[]; exclude?: string[] } }[];

/** Whether a command runs this test file whatever the commit is. */
function includes(command: string, file: string): boolean {
  const words = (command === 'npm test' ? '--project=shared --project=alone' : command).split(' ');
  const filters = words.filter((word) => word.endsWith('.test.ts'));
  if (command.includes('--shard') || (filters.length > 0 && !filters.includes(file))) return false;
  const matches = (globs: string[] = []) => globs.some((glob) => path.matchesGlob(file, glob));
  return projects.some(
    ({ test }) => words.includes(`--project=${test.name}`) && matches(test.include) && !matches(test.exclude),
  );
}

describe.skipIf(lacks('linux', 'bash'))('.ci/run', () => {
  let bin: string;
  let usual: ReturnType<typeof ci>;

  function ci(cases: string, ...args: string[]) {
    const env = { ...process.env, PATH: `${bin}:${process.env['PATH'] ?? ''}`, CASES: cases };
    const { status, stdout } = spawnSync('bash', ['.ci/run', ...args], { cwd: root, env, encoding: 'utf8' });
    const commands = [...stdout.matchAll(/^=== .*?: (.*)$/gm)].map(([, command]) => command!);
    return { status, commands, summary: stdout.split('=== summary\n')[1] };
  }

  const missing = (commands: string[]) =>
    [...Object.values(generators).flat(), ...takeovers].filter((wanted) => {
      if (wanted instanceof RegExp) return !commands.some((command) => wanted.test(command));
      const file = `${wanted}.test.ts`;
      return !fs.existsSync(path.join(root, file)) || !commands.some((command) => includes(command, file));
    });

  beforeAll(() => {
    bin = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-ci-'));
    for (const name of ['npm', 'npx', 'apt-get', 'micromamba'])
      fs.writeFileSync(path.join(bin, name), standIn, { mode: 0o755 });
    usual = ci('');
  });
  afterAll(() => fs.rmSync(bin, { recursive: true }));

  it('samples every generator that the maturity table cites, and runs the takeovers', () => {
    const cells = fs.readFileSync(path.join(root, 'docs/reference/maturity.md'), 'utf8').match(/[^|\n]+\|$/gm) ?? [];
    expect(new Set(cells.join('').match(/(?<=\]\()[^)]+/g))).toEqual(
      new Set(Object.keys(generators).map((link) => `../internals/${link}`)),
    );
    expect(missing(usual.commands)).toEqual([]);
  });

  it('counts every step, and lists what it skipped', () => {
    expect(usual.status).toBe(0);
    expect(usual.commands).toEqual(expect.arrayContaining(['npm test', 'npm run -s check']));
    expect(usual.summary).toMatch(/^not run: other\.long\.test\.ts\nskipped: /);
    expect(usual.summary).toContain("skipped: 1 tests in the step 'long tests");
    expect(usual.summary).toMatch(new RegExp(`\n${usual.commands.length + 1} passed, 0 failed\n$`));
  });

  it('counts failed tests, a run without totals, and failed steps that ran side by side', () => {
    const tests = "test) echo '  Tests  3 failed | 1 passed (4)'; exit 1 ;; *=drill) exit 0 ;; *=released) exit 1 ;;";
    const { status, summary } = ci(`${tests} *--recipes* | *' check') exit 7 ;;`);
    expect(status).toBe(1);
    expect(summary).toMatch(/sim recipes +FAILED \(7\)[^]* passed, 7 failed\n$/);
  });

  it('repeats the end of each failed step after the list of files that did not run', () => {
    const { summary } = ci("*soak*) seq 500; echo 'heap grows'; exit 1 ;; *--recipes*) echo 'seed 7'; exit 1 ;;");
    expect(summary).toMatch(/not run: [^]*\nsim recipes \| seed 7\n[^]*\nsoak \| 500\nsoak \| heap grows\n/);
    expect(summary).not.toMatch(/^(soak \| 1$|demo \|)/m);
  });

  it('takes no sample with --all', () => {
    const { status, commands } = ci('', '--all');
    expect(status).toBe(0);
    expect(missing(commands)).toEqual([]);
    expect(commands).toContain('npx vitest run --project=long');
    expect(commands.filter((command) => /--shard|--quick/.test(command))).toEqual([]);
  });
});
