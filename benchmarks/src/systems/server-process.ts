import { execFileSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';

/** Linux counts the CPU time of others in hundredths of a second. */
const tickMicros = 10_000;

/** Whether a program of another system is there to be started. */
export function canRun(program: string, question = '--version'): boolean {
  try {
    execFileSync(program, [question], { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

/** The CPU time of a process and its finished children, in which Redis saves snapshots. Undefined outside Linux. */
export function cpuMicrosOf({ pid }: ChildProcess): number | undefined {
  try {
    const fields =
      fs
        .readFileSync(`/proc/${pid ?? 0}/stat`, 'utf8')
        .split(') ')[1]
        ?.split(' ') ?? [];
    return fields.slice(11, 15).reduce((ticks, field) => ticks + Number(field), 0) * tickMicros;
  } catch {
    return undefined;
  }
}

export function rssBytesOf({ pid }: ChildProcess): number {
  try {
    const found = /VmRSS:\s+(\d+) kB/.exec(fs.readFileSync(`/proc/${pid ?? 0}/status`, 'utf8'));
    return Number(found?.[1] ?? 0) * 1024;
  } catch {
    return 0;
  }
}

/** Ends servers, and waits for that. */
export async function stopServers(servers: readonly ChildProcess[]): Promise<void> {
  await Promise.all(
    servers.map(async (child) => {
      if (child.exitCode !== null || child.signalCode !== null) return;
      const ended = once(child, 'exit');
      child.kill('SIGKILL');
      await ended;
    }),
  );
}
