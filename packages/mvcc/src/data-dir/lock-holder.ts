import fs from 'node:fs';
import { isMainThread } from 'node:worker_threads';

/** The content of the holder file. */
export interface LockHolder {
  readonly pid: number;
  /** The process's start time as the system reports it, or empty if it does not. */
  readonly started: string;
  /** Where `pid` and `started` are valid: one boot of the machine, one container, and this directory but no copy. */
  readonly realm?: string;
}

/** This process. @param dir the directory that it holds */
export function ownHolder(dir: string): LockHolder {
  // A terminated worker thread loses its locks while its process runs on, so the process must not count as the holder.
  const started = isMainThread ? runningSince(process.pid) : undefined;
  return { pid: process.pid, started: started ?? '', realm: realmOf(dir) };
}

/** @returns undefined if the file is missing, or its writer died before finishing it */
export function readHolder(path: string): LockHolder | undefined {
  try {
    const holder = JSON.parse(fs.readFileSync(path, 'utf8')) as LockHolder | null;
    return typeof holder === 'object' ? (holder ?? undefined) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Whether exactly this process is known to be running and to hold `dir`. A process id is not enough: it may have been
 * reused, and means another process in another container.
 */
export function isRunning({ pid, started, realm }: LockHolder, dir: string): boolean {
  if (!Number.isSafeInteger(pid) || pid <= 0 || pid === process.pid || started === '') return false;
  // Earlier builds wrote no realm.
  if (realm !== undefined && realm !== realmOf(dir)) return false;
  return runningSince(pid) === started;
}

/** Linux's PF_EXITING: the process is exiting, or is a zombie. */
const exitingFlag = 0x4;

/**
 * Fields 9 and 22 of /proc/PID/stat (proc(5)): flags, and the start in clock ticks since boot.
 *
 * @returns undefined for a process that has ended or is about to, or without /proc
 */
function runningSince(pid: number): string | undefined {
  // Under Wine, this path would show the Linux process that happens to have the same id.
  if (process.platform === 'win32') return undefined;
  try {
    const stat = fs.readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The fields start after the name, which may contain any character.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return (Number(fields[6]) & exitingFlag) === 0 ? fields[19] : undefined;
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
