import type { Lock } from '@coterie/recipes';
import { isatty } from 'node:tty';
import { pause } from '@coterie/system';
import { exitCodes, report } from './errors.js';
import { launch, sendSignal } from './launch.js';
import { processInfo, ProcessTree } from './process-tree.js';
import { environment, exitCodeOfSignal, terminatingSignals } from './system-process.js';
import { graceSeconds, type Watchdog } from './watchdog.js';

/** Only a parent is notified when a process exits, so the command's descendants are polled. */
const pollMs = 100;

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
  const tree = new ProcessTree();
  /** The exit codes of a command that died from a forwarded signal. */
  const forwardedCodes = new Set<number>();
  const commandPid = async (): Promise<number | undefined> => {
    const known = await pid;
    return exited.signal.aborted ? undefined : known;
  };
  let stopping: Promise<void> | undefined;
  const stop = (): Promise<void> => (stopping ??= commandPid().then((known) => terminate(known, tree, exited.signal)));
  const forward = async (name: NodeJS.Signals): Promise<void> => {
    const sentToGroup = watchdog === undefined ? probablyFromTerminal(name) : await watchdog.alsoReceived(name);
    const known = await commandPid();
    if (known === undefined || (sentToGroup && !hasLeftProcessGroup(known))) return;
    tree.add(known);
    forwardedCodes.add(exitCodeOfSignal(name));
    sendSignal(known, name);
  };
  const onSignal = (name: NodeJS.Signals): void => void forward(name);
  for (const name of terminatingSignals) process.on(name, onSignal);
  if (lock.signal.aborted) void stop();
  else lock.signal.addEventListener('abort', () => void stop(), { once: true, signal: exited.signal });
  try {
    const code = await exitCode;
    exited.abort();
    // A shell script dies from a signal without forwarding it, and its current step would continue without the lock.
    await (forwardedCodes.has(code) ? stop() : stopping);
    if (!lock.signal.aborted) return code;
    report(lock.signal.reason, 'lock');
    return exitCodes.unavailable;
  } finally {
    for (const name of terminatingSignals) process.removeListener(name, onSignal);
  }
}

/**
 * Sends SIGTERM to a command and its descendants, and SIGKILL to those that outlast the grace period.
 *
 * @param pid undefined if the command is not running
 */
async function terminate(pid: number | undefined, tree: ProcessTree, exited: AbortSignal): Promise<void> {
  if (pid !== undefined) tree.add(pid);
  const running = (): Set<number> =>
    new Set([...(pid === undefined || exited.aborted ? [] : [pid]), ...tree.running()]);
  for (const each of running()) sendSignal(each, 'SIGTERM');
  const grace = AbortSignal.timeout(graceSeconds * 1_000);
  while (!grace.aborted && running().size > 0) await pause(pollMs, { signal: grace });
  for (const each of running()) sendSignal(each, 'SIGKILL');
}

/**
 * The fallback without a watchdog. A terminal sends Ctrl-C and Ctrl-\ to the command too. On Windows, only a console
 * can send a signal, and it sends it to all its processes.
 */
function probablyFromTerminal(name: NodeJS.Signals): boolean {
  if (process.platform === 'win32') return true;
  return (name === 'SIGINT' || name === 'SIGQUIT') && [0, 1, 2].some((fd) => isatty(fd));
}

/** Commands such as `timeout` and `setsid` start their own process group. */
function hasLeftProcessGroup(pid: number): boolean {
  const group = processInfo(pid)?.group;
  return group !== undefined && group !== processInfo(process.pid)?.group;
}
