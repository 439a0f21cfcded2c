import { createLocks } from 'coterie';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openCluster, run, start } from './command.js';

vi.setConfig({ testTimeout: 120_000 });

let cluster: Awaited<ReturnType<typeof openCluster>>;
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-lock-'));
beforeAll(async () => void (cluster = await openCluster()));
afterAll(async () => {
  fs.rmSync(folder, { recursive: true, force: true });
  await cluster.close();
});

const python = spawnSync('python3', ['-c', 'import pty']).status === 0;

/** Prints its parent's pid, then each of these signals. Exits with 7 on SIGTERM. */
function reporter(signals: readonly string[]): string[] {
  const script = `for (const name of ${JSON.stringify(signals)}) process.on(name, () => console.log('got ' + name));
    process.on('SIGTERM', () => setTimeout(() => process.exit(7), 200));
    setTimeout(() => {}, 100_000);
    console.log('parent ' + process.ppid + ' ready');`;
  return [process.execPath, '-e', script];
}

test.skipIf(lacks('signals'))(
  'each signal is forwarded once, and the lock stays held until the command exits',
  async () => {
    const signals = ['SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGABRT', 'SIGXCPU'] as const;
    const running = start(cluster.env, ['lock', 'signals', '--', ...reporter(signals)]);
    await running.saw('ready');
    for (const name of signals) {
      running.child.kill(name);
      await running.saw(`got ${name}`);
    }
    const mutex = createLocks(cluster.peer).mutex('signals');
    expect(await mutex.tryAcquire()).toBeUndefined();
    running.child.kill('SIGTERM');
    const { code, out, err } = await running.ended;
    expect([code, err, out.match(/SIG\w+/g)]).toEqual([7, '', signals]);
    expect((await mutex.tryAcquire())?.held).toBe(true);
  },
);

test.skipIf(lacks('signals', 'shell'))(
  'the command is stopped if coterie itself is killed, even if it ignores SIGTERM',
  async () => {
    const script = "trap 'echo term' TERM; echo ready; for i in $(seq 300); do sleep 0.2; done; echo survived";
    const running = start(cluster.env, ['lock', 'killed', '--', 'sh', '-c', script]);
    await running.saw('ready');
    running.child.kill('SIGKILL');
    // Resolves only when the command has closed its output too.
    expect((await running.ended).out).toBe('ready\nterm\n');
  },
);

test.skipIf(lacks('linux'))('the command is stopped even if coterie is killed as soon as it starts', async () => {
  // Field 4 of the shell's stat is the pid of coterie.
  const script = `read -r _ _ _ coterie _ </proc/$PPID/stat; kill -KILL $coterie
    for i in $(seq 50); do sleep 0.2; done; echo survived`;
  const { code, out } = await run(cluster.env, ['lock', 'early', '--', 'sh', '-c', script]);
  expect([code, out]).toEqual([null, '']);
});

test.skipIf(lacks('linux'))('the command does not outlive the shell that reports its status', async () => {
  const running = start(cluster.env, ['lock', 'orphan', '--', ...reporter([])]);
  process.kill(Number(/parent (\d+)/.exec(await running.saw('ready'))![1]), 'SIGKILL');
  expect((await running.ended).code).toBe(137);
});

/** A shell script that forwards no signals to its step. The step takes a moment to exit after SIGTERM. */
const step = `trap 'sleep 0.3; echo stopped; exit' TERM; echo ready
  for i in $(seq 100); do sleep 0.1; done; echo survived`;
const scriptWithStep = ['sh', '-c', 'sh -c "$0" 2>/dev/null; echo next', step];

test.skipIf(lacks('linux'))(
  'a script that dies from a forwarded signal leaves no step running without the lock',
  async () => {
    const running = start(cluster.env, ['lock', 'script', '--', ...scriptWithStep]);
    await running.saw('ready');
    running.child.kill('SIGUSR2');
    expect(await running.ended).toMatchObject({ code: 140, out: 'ready\nstopped\n' });
  },
);

test.skipIf(lacks('linux'))("a script's running step is stopped when the lock is lost", async () => {
  const running = start(cluster.env, ['lock', 'script-lost', '--', ...scriptWithStep]);
  await running.saw('ready');
  await cluster.peer.delete({ prefix: '~recipes/' });
  expect(await running.ended).toMatchObject({ code: 4, out: 'ready\nstopped\n' });
});

/** Runs its arguments on a pseudo-terminal, and types its standard input there. */
const terminal = ['python3', '-c', 'import os, pty, sys; sys.exit(os.WEXITSTATUS(pty.spawn(sys.argv[1:])))'];

test.skipIf(lacks('linux', { python3: python })).each([
  ['a terminal', 'exec "$@"', []],
  ['redirected', 'exec "$@" </dev/null', []],
  ['a terminal and the command has its own process group', 'exec "$@"', ['setsid']],
])('Ctrl-C and kill each arrive once when standard input is %s', async (_, line, prefix) => {
  const wrapper = [...terminal, 'sh', '-c', `echo "coterie $$"; ${line}`, 'sh'];
  const running = start(cluster.env, ['lock', 'tty', '--', ...prefix, ...reporter(['SIGINT', 'SIGQUIT'])], wrapper);
  const coterie = Number(/coterie (\d+)/.exec(await running.saw('ready'))![1]);
  running.child.stdin.write('\x03');
  await running.saw('got SIGINT');
  running.child.stdin.write('\x1c');
  await running.saw('got SIGQUIT');
  process.kill(coterie, 'SIGINT');
  await running.saw('got SIGQUIT\r\ngot SIGINT');
  process.kill(coterie, 'SIGTERM');
  const { code, out } = await running.ended;
  expect(code).toBe(7);
  expect(out.match(/SIG\w+/g)).toEqual(['SIGINT', 'SIGQUIT', 'SIGINT']);
});

test.skipIf(lacks('permissions'))('a command that cannot run exits with 126 or 127', async () => {
  const plain = path.join(folder, 'plain');
  fs.writeFileSync(plain, '');
  const codeOf = async (file: string) => (await run(cluster.env, ['lock', 'codes', '--', file])).code;
  for (const file of [plain, folder]) expect(await codeOf(file), file).toBe(126);
  for (const file of ['', '-c', 'exit', path.join(folder, 'missing')]) expect(await codeOf(file), file).toBe(127);
  for (const file of [`${plain}/below`, `${plain}/a=b`]) expect([126, 127]).toContain(await codeOf(file));
});

test.skipIf(lacks('linux')).each([9, 15, 35])(
  'a command killed by signal %i exits with 128 plus that number',
  async (number) => {
    const ended = await run(cluster.env, ['lock', 'codes', '--', 'sh', '-c', `kill -${number} $$`]);
    expect(ended).toEqual({ code: 128 + number, out: '', err: '' });
  },
);

test('the command receives its arguments, environment and standard input unchanged', async () => {
  const args = ['--env-file', path.join(folder, 'missing.env'), '$(echo x) *', '', '\'"\n'];
  const variables = { 'discovery.type': 'a "b" $c', 'with-dash': '', PLAIN: 'x\ny' };
  const script = 'console.log(JSON.stringify([process.argv.slice(1), process.env, fs.readFileSync(0, "utf8")]))';
  const command = [process.execPath, '-e', script, '--', ...args];
  const { out } = await run({ ...cluster.env, ...variables }, ['lock', 'plain', '--', ...command], 'input');
  const [argv, env, input] = JSON.parse(out);
  expect([argv, input]).toEqual([args, 'input']);
  expect(env).toMatchObject(variables);
  expect(env).not.toHaveProperty('COTERIE_ENV_0');
});

test.skipIf(lacks('linux'))('pipes stay blocking when another coterie lock shares them', async () => {
  const flags = 'grep -h flags /proc/self/fdinfo/0 /proc/self/fdinfo/1 /proc/self/fdinfo/2';
  // Two more processes start, connect and disconnect while the first one's command runs.
  const script = `"$@" lock other true & "$@" lock pipes --wait 1s true 2>/dev/null &
    while [ -n "$(jobs -r)" ]; do ${flags}; sleep 0.02; done`;
  const line = 'cat | "$1" "$2" lock pipes -- bash -c "$0" bash "$@" 2>&1 | cat';
  const running = start(cluster.env, [], ['sh', '-c', line, script]);
  running.child.stdin.end();
  const seen = [...(await running.ended).out.matchAll(/flags:\s+(\d+)/g)].map(([, octal]) => parseInt(octal!, 8));
  expect(seen.length).toBeGreaterThan(0);
  expect(seen.filter((each) => (each & fs.constants.O_NONBLOCK) !== 0)).toEqual([]);
});
