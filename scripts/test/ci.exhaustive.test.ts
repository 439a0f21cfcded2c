// Runs .ci/run with stand-ins for the programs that it calls.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import config from '../../vitest.config.js';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** For each link in the maturity table's last column: test files without `.test.ts`, and patterns of commands. */
const generators: Record<string, (string | RegExp)[]> = {
  'simulator.md': [/ sim -- (--jobs 1 )?--seeds/, / sim -- --mutants/],
  'simulator.md#recipes': [/ sim -- --recipes/],
  'simulator.md#the-membership-world': [/ sim -- --world membership/],
  'simulator.md#the-operations-world': [/ sim -- --world operations/],
  'simulator.md#the-channels-world': [/ sim -- --world channels/],
  'simulator.md#the-sequences-world': [/ sim -- --world sequences/],
  'testing.md#chaos-tests': ['examples/test/chaos/run.long'],
  'testing.md#the-soak-test': [/^npm run -s soak/],
  'testing.md#random-programs': [
    'packages/raft/test/core/random-cluster.exhaustive',
    'packages/store/test/store-property.long',
    'packages/mvcc/test/model/past-reads.long',
    'packages/mvcc/test/lease/lease-property.exhaustive',
    'packages/mvcc/test/watch/watch-property',
    'packages/coterie/test/etcd/differential.long',
    'packages/coterie/test/ttl-model/downtime.long',
    'packages/coterie/test/flips/flips.long',
  ],
  'testing.md#disk-fault-injection': [
    'packages/mvcc/test/faults/crash-everywhere.long',
    'packages/peer/test/recovery/crash-points.exhaustive',
  ],
  'testing.md#fuzzing': [
    'packages/mvcc/test/fuzz/fuzz.long',
    ...['wal', 'transport-ws', 'etcd-gateway'].map((name) => `packages/${name}/test/fuzz/fuzz.exhaustive`),
  ],
  'testing.md#generated-commands-for-apply': ['packages/mvcc/test/generated-apply/apply'],
  'testing.md#interrupted-reads': ['packages/coterie/test/streams/interrupted-reads.exhaustive'],
  'testing.md#a-fault-at-every-call-of-a-recipe': ['packages/coterie/test/sweep/all-cells.exhaustive'],
  'testing.md#a-fault-at-every-call-of-a-scheduled-backup': [
    'packages/backups/test/faults.exhaustive',
    'packages/backups/test/drill.long',
  ],
  'testing.md#the-same-scenario-on-two-releases': ['packages/coterie/test/compare/releases.long'],
  'testing.md#your-own-streams-and-state-machine': [
    'packages/coterie/test/own-streams/cluster.long',
    'packages/state-machine/test/generated.exhaustive',
  ],
};
const takeovers = ['open-shared-peer', 'reopening', 'workers'].map((name) => `packages/shared-peer/test/${name}.long`);

/** `CASES` holds further branches, for the commands that fail. */
const standIn = `#!/bin/sh
eval "case \\"\\$*\\" in $CASES esac"
case "$*" in
  view*) echo "$3.0.0" | sed 's/node@\\(.*\\)/"\\1"/' ;;
  'install --prefix'*) mkdir -p "$3/node_modules/node/bin" && cp "$0" "$3/node_modules/node/bin/node" ;;
  --version) echo "$0" | sed 's|.*/node-|v|; s|/.*||' ;;
  'vitest list'*) for name in kv peer wal; do seq -f "[long] packages/$name/test/%g.long.test.ts" 10; done ;;
  *[0-9].long.test.ts) echo '  Tests  2 passed | 1 skipped (3)' ;;
  *) echo '  Tests  1 passed (1)' ;;
esac
`;

const projects = config.test?.projects as { test: { name: string; include: string[]; exclude?: string[] } }[];

/** Whether a command runs this test file whatever the commit is. */
function includes(command: string, file: string): boolean {
  const words = (command === 'npm test' ? '--project=shared --project=alone' : command).split(' ');
  const filters = words.filter((word) => word.endsWith('.test.ts'));
  if (filters.length > 0 && !filters.includes(file)) return false;
  const matches = (globs: string[] = []) => globs.some((glob) => path.matchesGlob(file, glob));
  return projects.some(
    ({ test }) => words.includes(`--project=${test.name}`) && matches(test.include) && !matches(test.exclude),
  );
}

describe.skipIf(lacks('linux', 'bash'))('.ci/run', { timeout: 180_000 }, () => {
  let bin: string;
  let usual: ReturnType<typeof ci>;

  const options = (cases: string) => {
    const folders = { COTERIE_CI_RECORDS: path.join(bin, 'records'), XDG_CACHE_HOME: path.join(bin, 'cache') };
    const env = { ...process.env, ...folders, PATH: `${bin}:${process.env['PATH'] ?? ''}`, CASES: cases };
    return { cwd: root, env, encoding: 'utf8' } as const;
  };

  function ci(cases: string, ...args: string[]) {
    const { status, stdout } = spawnSync('bash', ['.ci/run', ...args], options(cases));
    const commands = [...stdout.matchAll(/^=== .*?: (.*)$/gm)].map(([, command]) => command!);
    return { status, stdout, commands, summary: stdout.split('=== summary\n')[1] };
  }

  const missing = (commands: string[]) =>
    [...Object.values(generators).flat(), ...takeovers].filter((wanted) => {
      if (wanted instanceof RegExp) return !commands.some((command) => wanted.test(command));
      const file = `${wanted}.test.ts`;
      return !fs.existsSync(path.join(root, file)) || !commands.some((command) => includes(command, file));
    });

  beforeAll(() => {
    bin = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-ci-'));
    for (const name of ['node', 'npm', 'npx', 'apt-get', 'micromamba'])
      fs.writeFileSync(path.join(bin, name), standIn, { mode: 0o755 });
    const git = spawnSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).stdout.trim();
    fs.writeFileSync(path.join(bin, 'git'), standIn.replace(/^case [^]*/m, `exec '${git}' "$@"`), { mode: 0o755 });
    usual = ci('');
  });
  beforeEach(() => {
    for (const name of ['records', 'cache']) fs.rmSync(path.join(bin, name), { recursive: true, force: true });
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
    expect(usual.commands).toEqual(expect.arrayContaining(['npm test', 'npm run -s check', 'npm run -s adapters']));
    expect(usual.commands.filter((command) => /--newest|^\.ci\/node /.test(command))).toEqual([]);
    expect(usual.summary).toMatch(/^(not run: \S+\.long\.test\.ts\n){12}skipped: /);
    expect(usual.summary).toContain("skipped: 1 tests in the step 'long tests");
    expect(usual.summary).toMatch(new RegExp(`\n${usual.commands.length + 3} passed, 0 failed\n$`));
  });

  it('runs only the first batch of its sample if it is late, and lists the other files', () => {
    vi.stubEnv('COTERIE_CI_SAMPLE_SECONDS', '0');
    onTestFinished(() => void vi.unstubAllEnvs());
    const { status, commands, summary } = ci('');
    expect([status, commands]).toEqual([0, usual.commands.slice(0, -2)]);
    expect(summary).toMatch(/^(not run: \S+\.long\.test\.ts\n){24}skipped: /);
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
    const sharded = commands.flatMap((command) => /--project=long (.*)/.exec(command)?.[1]?.split(' ') ?? []);
    const files = spawnSync('git', ['ls-files', '*.long.test.ts'], options('')).stdout.trim().split('\n');
    expect(sharded).toEqual(expect.arrayContaining(files));
    expect(new Set(sharded).size).toBe(sharded.length);
    expect(commands).toEqual(expect.arrayContaining([22, 24, 26].map((major) => `.ci/node ${major} npm test`)));
    expect(commands).toContain('npm run -s outside -- --newest');
    expect(commands.filter((command) => /--quick|--every/.test(command))).toEqual([]);
  });

  /** Cases for git, which make this the current commit. */
  const at = (commit: string) => `rev-parse* | describe*) echo ${commit}; exit ;;`;

  it('prefers the long tests that recent commits changed, and then those of their packages', () => {
    const sample = (commit: string, changed: string) => {
      const { stdout } = ci(`${at(commit)} log*) printf '%s\\n' ${changed}; exit ;;`);
      const batches = [...stdout.matchAll(/^=== long tests, sample \d: .*--project=long (.*)$/gm)];
      return batches.flatMap(([, files]) => files!.split(' '));
    };
    const changed = 'packages/wal/src/log.ts packages/kv/src/limits.ts packages/peer/test/7.long.test.ts';
    expect(sample('0000010', changed)[0]).toBe('packages/peer/test/7.long.test.ts');
    const [first, second] = ['0000010', '0000020'].map((commit) => sample(commit, 'packages/wal/src/log.ts'));
    for (const files of [first!, second!]) {
      expect(files).toHaveLength(18);
      expect(files.filter((file) => file.startsWith('packages/wal/'))).toHaveLength(10);
    }
    expect(new Set(first)).not.toEqual(new Set(second));
  });

  it('resumes with the failed steps and the same seeds, and shows where each step passed', () => {
    const first = ci(`${at('0000010')} *' chaos '*) exit 1 ;;`, '--all');
    expect(first.summary).toMatch(/chaos +FAILED at 0000010[^]* 1 failed\n$/);
    const second = ci(at('0000020'), '--all');
    expect(second.commands).toEqual(['npm run -s chaos -- --minutes 5 --seed 16']);
    expect(second.summary).toMatch(/fuzz +passed at 0000010 +\d{4}-.*\n.*chaos +passed at 0000020/);
    expect(second.summary).toMatch(new RegExp(`\n0 of .*\n${first.commands.length} passed, 0 failed\n$`));
    expect(ci('').commands).toHaveLength(usual.commands.length);
    const restarted = ci(at('0000020'), '--all', '--restart');
    expect(restarted.commands).toHaveLength(first.commands.length);
    expect(restarted.commands).toContain('npm run -s chaos -- --minutes 5 --seed 32');
  });

  it('repeats steps by name after a build, and lists the steps without running any', () => {
    expect(ci('', '--all', 'docs', '*demo').commands).toHaveLength(5);
    expect(ci("*' build') exit 1 ;;", '--all', 'demo')).toMatchObject({ status: 1, commands: ['npm run -s demo'] });
    expect(ci('', '--all', 'demo', 'dmeo')).toMatchObject({ status: 2, commands: [] });
    const listed = ci('', '--all', '--list');
    expect(listed).toMatchObject({ status: 0, commands: [] });
    expect(listed.stdout).toMatch(/ demo +FAILED at [^]* tests +to do\n[^]* docs +passed at /);
  });

  it('forgets only the pass of the shard that gains a file', () => {
    const files = (names: string) => `ls-files*) printf '%s.long.test.ts\\n' ${names}; exit ;;`;
    const { commands } = ci(files('$(seq 100)'), '--all', 'long*');
    const { stdout } = ci(files('$(seq 0 100)'), '--all', '--list');
    expect(stdout.match(/long tests \d+ +passed/g)).toHaveLength(commands.length - 1);
  });

  it.each(['SIGINT', 'SIGTERM'] as const)('stops a step at %s, and does not count it as passed', async (signal) => {
    ci('', '--all', 'demo');
    const hanging = options("*' demo') echo pid $$; exec sleep 60 ;;");
    const run = spawn('bash', ['.ci/run', '--all', 'demo'], { ...hanging, detached: true });
    onTestFinished(() => void run.kill());
    let output = '';
    run.stdout.on('data', (chunk) => (output += String(chunk)));
    const pid = await vi.waitUntil(() => /^pid (\d+)\n/m.exec(output)?.[1], 30_000);
    process.kill(-run.pid!, signal);
    await once(run, 'exit');
    await vi.waitUntil(() => spawnSync('grep', ['-q', 'sleeping', `/proc/${pid}/status`]).status !== 0, 10_000);
    expect(ci('', '--all', '--list').stdout).toMatch(/s {2}demo +to do/);
  });

  it('installs the newest release of another Node, and fails if it cannot', () => {
    const listed = (versions: string) => `view*) printf '"%s",' ${versions}; exit ;;`;
    const failed = ci(`${listed('26.9.0')} install*) exit 1 ;;`, '--all', 'node 26 demo');
    expect(failed.status).toBe(1);
    expect(failed.summary).toContain('node 26 demo | Node 26 cannot be installed');
    for (const newest of ['26.10.0', '26.11.0']) {
      const passed = ci(listed(`${newest} 26.9.0`), '--all', 'node 26 demo');
      expect(passed.stdout).toContain(`\nNode v${newest}\n`);
      expect(passed.summary).toMatch(/node 26 demo +passed/);
    }
  });
});
