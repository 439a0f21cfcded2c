import fs from 'node:fs';
import { isMainThread } from 'node:worker_threads';

/** Who a lock file says has a directory. */
export interface LockHolder {
  readonly pid: number;
  /** When the process started, as the system counts it; empty where it does not tell. */
  readonly started: string;
  /** Where that means anything: this boot of the machine, this container, and this directory but no copy of it. */
  readonly realm?: string;
}

/** This process. @param dir the directory that it holds */
export function ownHolder(dir: string): LockHolder {
  // A terminated worker thread loses its locks while its process runs on, so the process must not count as the holder.
  const started = isMainThread ? runningSince(process.pid) : undefined;
  return { pid: process.pid, started: started ?? '', realm: realmOf(dir) };
}

/** @returns undefined without a file, or with one of a process that died while it wrote it */
export function readHolder(path: string): LockHolder | undefined {
  try {
    const holder = JSON.parse(fs.readFileSync(path, 'utf8')) as LockHolder | null;
    return typeof holder === 'object' ? (holder ?? undefined) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Whether this very process is known to run, and to hold `dir`. A process id alone says nothing: it may be somebody
 * else's since, and in another container it is.
 */
export function isRunning({ pid, started, realm }: LockHolder, dir: string): boolean {
  if (!Number.isSafeInteger(pid) || pid <= 0 || pid === process.pid || started === '') return false;
  // Earlier builds did not write where.
  if (realm !== undefined && realm !== realmOf(dir)) return false;
  return runningSince(pid) === started;
}

/** Flag of a process that is about to end, or has and waits for its parent (PF_EXITING of Linux). */
const ending = 0x4;

/**
 * Fields 9 and 22 of /proc/PID/stat (proc(5)): flags, and the start in clock ticks since boot.
 *
 * @returns undefined for a process that has ended or is about to, and where there is no such file system
 */
function runningSince(pid: number): string | undefined {
  // Under Wine, this path would show the Linux process that happens to have the same id.
  if (process.platform === 'win32') return undefined;
  try {
    const stat = fs.readFileSync(`/proc/${pid}/stat`, 'utf8');
    // Behind the name, which may hold anything.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return (Number(fields[6]) & ending) === 0 ? fields[19] : undefined;
  } catch {
    return undefined;
  }
}

function realmOf(dir: string): string {
  try {
    const boot = fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    return `${boot} ${fs.readlinkSync('/proc/self/ns/pid')} ${fs.statSync(dir).ino}`;
  } catch {
    return '';
  }
}
