import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { printError } from './errors.js';
import { environment, exitCodeOfSignal, terminatingSignals, type Environment } from './system-process.js';
import { windowsCommand, type Spawnable } from './windows-command.js';

/** A command that shares this process's standard streams and process group. */
export interface Launched {
  /** Undefined if the command could not be started. */
  readonly pid: Promise<number | undefined>;
  /** As in a shell: 126 if it cannot be executed, 127 if it is not found, 128 + n if signal n killed it. */
  readonly exitCode: Promise<number>;
}

/**
 * Starts a command. Its arguments are never interpreted by a shell.
 *
 * Node reports exit code 0 for a child killed by a signal that it has no name for: on Linux, any real-time signal. So
 * there the command runs as the child of a shell, which reports the true status.
 *
 * @param onPid called as soon as the pid is known; under a shell, before the command runs
 */
export function launch(
  [file = '', ...args]: readonly string[],
  env: Environment,
  onPid: (pid: number) => void,
): Launched {
  // Otherwise `exec` could take the name for an option, or `env` for an assignment.
  const plainName = /^[^-=][^=]*$/.test(file);
  try {
    if (process.platform === 'linux' && plainName && existsSync('/bin/sh'))
      return launchInShell([file, ...args], env, onPid);
    const direct: Spawnable = process.platform === 'win32' ? windowsCommand(file, args, env) : { file, args, env };
    const { file: program, args: programArgs, ...options } = direct;
    const child = spawn(program, programArgs, { stdio: 'inherit', ...options });
    if (child.pid !== undefined) onPid(child.pid);
    return { pid: Promise.resolve(child.pid), exitCode: exitCodeOf(child) };
  } catch (error) {
    // `spawn` emits some errors and throws others, such as ENOTDIR, E2BIG and that for an empty name.
    return { pid: Promise.resolve(undefined), exitCode: Promise.resolve(reportNotStarted(error, file === '')) };
  }
}

/**
 * The outer shell survives signals to the process group, and its own messages ("Terminated") are discarded. The inner
 * one reports its pid on descriptor 3 and waits for a line in reply. Then it restores standard error from descriptor 4
 * and becomes the command. The exit code is reported on descriptor 3 too.
 */
const outerScript = `
trap : ${terminatingSignals.map((name) => constants.signals[name]).join(' ')}
exec 4>&2 2>/dev/null
/bin/sh -c "$@"
echo "exit $?" >&3`;

function launchInShell(command: readonly string[], env: Environment, onPid: (pid: number) => void): Launched {
  // Some shells drop variables with names such as `discovery.type`. These travel under an alias, and `env` restores
  // them.
  const unusual = Object.entries(env).filter(([name]) => !/^[A-Za-z_]\w*$/.test(name));
  const aliases = Object.fromEntries(unusual.map(([name, value], i) => [`COTERIE_ENV_${i}`, `${name}=${value}`]));
  const names = Object.keys(aliases);
  const assignments = names.map((name) => `"$${name}"`).join(' ');
  const restore = `set -- /usr/bin/env -- ${assignments} "$@"; unset ${names.join(' ')};`;
  const innerScript = `echo "pid $$" >&3; read -r _ <&3 || exit 126
    ${names.length === 0 ? '' : restore} exec "$@" 2>&4 3>&- 4>&-`;
  const shell = spawn('/bin/sh', ['-c', outerScript, 'coterie', innerScript, 'coterie', ...command], {
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
    env: { ...env, ...aliases },
  });
  const shellExitCode = exitCodeOf(shell);
  if (shell.pid === undefined) return { pid: Promise.resolve(undefined), exitCode: shellExitCode };
  const channel = shell.stdio[3] as Duplex;
  const lines = createInterface({ input: channel });
  // The shell can be killed before it reads its line. `createInterface` re-emits the error.
  lines.on('error', () => lines.close());
  channel.on('error', () => undefined);
  const reported = (field: string): Promise<number | undefined> =>
    new Promise((resolve) => {
      lines.on('line', (line) => line.startsWith(field) && resolve(Number(line.slice(field.length))));
      lines.on('close', () => resolve(undefined));
    });
  const pid = reported('pid').then((known) => {
    if (known === undefined) return undefined;
    onPid(known);
    channel.write('\n');
    return known;
  });
  const exitCode = Promise.all([pid, reported('exit')]).then(([commandPid, code]) => {
    if (code !== undefined) return code;
    // The shell was killed, so the command's end can no longer be observed. It must not outlive the lock.
    if (commandPid !== undefined) sendSignal(commandPid, 'SIGKILL');
    return exitCodeOfSignal('SIGKILL');
  });
  return { pid, exitCode };
}

const taskkillMsMax = 5000;

/**
 * Does nothing if the process has exited or belongs to another user. Windows can only kill a process. Its descendants
 * are killed first, because a batch file's program would otherwise keep running without the lock.
 */
export function sendSignal(pid: number, name: NodeJS.Signals): void {
  try {
    if (process.platform === 'win32') {
      const taskkill = path.join(environment['SystemRoot'] ?? 'C:\\Windows', 'System32', 'taskkill.exe');
      const { status } = spawnSync(taskkill, ['/pid', `${pid}`, '/t', '/f'], {
        stdio: 'ignore',
        timeout: taskkillMsMax,
      });
      if (status === 0) return;
    }
    process.kill(pid, name);
  } catch {
    // The caller keeps waiting for the command to exit.
  }
}

function exitCodeOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve) => {
    child.once('error', (error: NodeJS.ErrnoException) => resolve(reportNotStarted(error, error.code === 'ENOENT')));
    child.once('exit', (code, signal) => resolve(signal === null ? code! : exitCodeOfSignal(signal)));
  });
}

function reportNotStarted(error: unknown, notFound: boolean): number {
  printError(`cannot run the command: ${(error as Error).message}`);
  return notFound ? 127 : 126;
}
