import { spawnSync } from 'node:child_process';

/** What is added to loopback and to the local disk, equally for every system. Zero adds nothing. */
export interface Delays {
  /** The round trip between two members. */
  readonly rttMs: number;
  /** Added to every `fsync` and `fdatasync` of a member. */
  readonly syncMs: number;
}

/** The delays as a sentence. */
export const describeDelays = ({ rttMs, syncMs }: Delays): string =>
  `Each round trip between members is delayed by ${rttMs} ms, and each sync by ${syncMs} ms.`;

/** The program and arguments that run a command with delayed syncs. */
export function withSyncDelay(program: string, args: readonly string[], syncMs = 0): [string, readonly string[]] {
  if (syncMs === 0) return [program, args];
  const options = [
    // With -D the command stays our direct child, so signals and CPU times refer to it.
    ...['-D', '-f', '--seccomp-bpf', '-qq', '-o', '/dev/null'],
    // strace 6.1 stops a new thread at every system call until its first traced one. Threads of glibc and of Go make
    // one of the last two as they start.
    ...['-e', 'trace=fsync,fdatasync,set_robust_list,sigaltstack'],
    ...['-e', `inject=fsync,fdatasync:delay_exit=${Math.ceil(syncMs * 1000)}`],
  ];
  return ['strace', [...options, program, ...args]];
}

/** Whether strace is installed and may trace. */
export function canDelaySyncs(): boolean {
  const { status, stderr } = spawnSync(...withSyncDelay('true', [], 1));
  return status === 0 && stderr.length === 0;
}
