import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';

/** A running process. The start time distinguishes it from a later process with the same pid. */
export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly startTime: string;
}

/** macOS and the BSDs have no `/proc`. Windows has neither, and ends descendants in its own way. */
const usesPs = process.platform !== 'linux' && process.platform !== 'win32';
const psLimits = { timeout: 5000, maxBuffer: 64 * 2 ** 20 };

/** All processes, as `ps` lists them. Empty if it fails. */
export function processesFromPs(): ProcessInfo[] {
  try {
    const columns = ['pid', 'ppid', 'pgid', 'stat', 'lstart'].flatMap((name) => ['-o', `${name}=`]);
    const text = execFileSync('/bin/ps', ['-A', ...columns], { ...psLimits, encoding: 'utf8', stdio: 'pipe' });
    return text.split('\n').flatMap((line) => {
      const [pid, parent, group, state = 'Z', ...start] = line.trim().split(/\s+/);
      if (state.startsWith('Z')) return [];
      return { pid: Number(pid), parent: Number(parent), group: Number(group), startTime: start.join(' ') };
    });
  } catch {
    return [];
  }
}

/** @returns undefined if the process has exited, or if the system does not report on it */
export function processInfo(pid: number): ProcessInfo | undefined {
  if (usesPs) return processesFromPs().find((each) => each.pid === pid);
  try {
    // proc(5): "pid (name) state ppid pgrp …", with the start time in field 22. The name can contain any character.
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (fields[0] === 'Z') return undefined;
    return { pid, parent: Number(fields[1]), group: Number(fields[2]), startTime: fields[19]! };
  } catch {
    return undefined;
  }
}

function allProcesses(): ProcessInfo[] {
  if (usesPs) return processesFromPs();
  try {
    return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (processInfo(Number(name)) ?? []) : []));
  } catch {
    return [];
  }
}

/** Tracks a process and its descendants, also after their parents exit. It stays empty on Windows. */
export class ProcessTree {
  #members: readonly ProcessInfo[] = [];

  /** Adds a process and its current descendants. Call it before a signal: an orphan can no longer be found. */
  add(pid: number): void {
    const root = processInfo(pid);
    if (root !== undefined) this.#members = [...this.#members, root];
    this.running();
  }

  /** The pids of the members that still run, including the children that they have started since the last call. */
  running(): number[] {
    if (this.#members.length === 0) return [];
    const all = allProcesses();
    const isMember = ({ pid, startTime }: ProcessInfo): boolean =>
      this.#members.some((member) => member.pid === pid && member.startTime === startTime);
    const found = new Set(all.filter(isMember));
    // Iterating a set also visits the elements that are added meanwhile.
    for (const { pid } of found) for (const each of all) if (each.parent === pid) found.add(each);
    this.#members = [...found];
    return this.#members.map(({ pid }) => pid);
  }
}
