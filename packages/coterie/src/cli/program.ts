import type { Lock } from '@coterie/recipes';
import { readFileSync } from 'node:fs';
import { isatty } from 'node:tty';
import { exitCodes, report } from './errors.js';
import { launch, sendSignal } from './launch.js';
import { environment, pause, terminatingSignals } from './system-process.js';
import { graceSeconds, type Watchdog } from './watchdog.js';

/**
 * Runs a command while the lock is held, and forwards signals to it. The signal listeners are installed synchronously.
 *
 * @returns the command's exit code, or `unavailable` if the lock was lost
 */
export async function runProgram(
  command: readonly string[],
  lock: Lock,
  watchdog: Watchdog | undefined,
): Promise<number> {
  const env = { ...environment, COTERIE_LOCK_TOKEN: String(lock.token) };
  const { pid, exitCode } = launch(command, env, (known) => watchdog?.guard(known));
  const exited = new AbortController();
  const kill = async (name: NodeJS.Signals): Promise<void> => {
    const known = await pid;
    if (known !== undefined && !exited.signal.aborted) sendSignal(known, name);
  };
  const stop = async (): Promise<void> => {
    await kill('SIGTERM');
    await pause(graceSeconds * 1_000, exited.signal);
    await kill('SIGKILL');
  };
  const forward = async (name: NodeJS.Signals): Promise<void> => {
    const sentToGroup = watchdog === undefined ? probablyFromTerminal(name) : await watchdog.alsoReceived(name);
    if (!sentToGroup || hasLeftProcessGroup(await pid)) await kill(name);
  };
  const onSignal = (name: NodeJS.Signals): void => void forward(name);
  for (const name of terminatingSignals) process.on(name, onSignal);
  if (lock.signal.aborted) void stop();
  else lock.signal.addEventListener('abort', () => void stop(), { once: true, signal: exited.signal });
  try {
    const code = await exitCode;
    if (!lock.signal.aborted) return code;
    report(lock.signal.reason, 'lock');
    return exitCodes.unavailable;
  } finally {
    exited.abort();
    for (const name of terminatingSignals) process.removeListener(name, onSignal);
  }
}

/** The fallback without a watchdog. A terminal sends Ctrl-C and Ctrl-\ to the command too. */
function probablyFromTerminal(name: NodeJS.Signals): boolean {
  return (name === 'SIGINT' || name === 'SIGQUIT') && [0, 1, 2].some((fd) => isatty(fd));
}

/** Commands such as `timeout` and `setsid` start their own process group. Only detectable where `/proc` exists. */
function hasLeftProcessGroup(pid: number | undefined): boolean {
  const groupOf = (id: number | 'self'): string | undefined => {
    // proc(5): "pid (name) state ppid pgrp …". The name can contain spaces and parentheses.
    const stat = readFileSync(`/proc/${id}/stat`, 'utf8');
    return stat.slice(stat.lastIndexOf(')')).split(' ')[3];
  };
  try {
    return pid !== undefined && groupOf(pid) !== groupOf('self');
  } catch {
    return false;
  }
}
