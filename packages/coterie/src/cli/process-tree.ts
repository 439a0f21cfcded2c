import { readdirSync, readFileSync } from 'node:fs';

/** A running process. The start time distinguishes it from a later process with the same pid. */
export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly startTime: string;
}

/** @returns undefined if the process has exited, or if the system has no `/proc` */
export function processInfo(pid: number): ProcessInfo | undefined {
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
  try {
    return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (processInfo(Number(name)) ?? []) : []));
  } catch {
    return [];
  }
}

/** Tracks a process and its descendants, also after their parents exit. It stays empty on a system without `/proc`. */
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
