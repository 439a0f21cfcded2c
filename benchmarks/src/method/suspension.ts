import { setTimeout as sleep } from 'node:timers/promises';

/** A child process. */
export interface Signalable {
  kill(signal: NodeJS.Signals): unknown;
}

/** The processes of one system. */
export type ProcessGroup = readonly Signalable[];

/** etcd closes a peer connection that is silent for 5 s, and its own heartbeats on it can be 1.7 s apart. */
const suspendedMsMax = 2_500;
/** For overdue timers, and the heartbeats that they send. */
const wakeMs = 20;
/** For followers' last syncs. A sync that is suspended for seconds would look like a stalled disk. */
const lingerMs = 40;

/**
 * Lets one system run at a time, by suspending the processes of the others.
 *
 * A system that merely had no load would do its checkpoints and compactions in the turns of its competitors. That would
 * slow them, and cost it nothing. Both Raft implementations count timer ticks, so a suspension causes no election.
 */
export class Suspension {
  readonly #groups: readonly ProcessGroup[];
  readonly #suspendedAtMs = new Map<ProcessGroup, number>();
  readonly #resumeAll = (): void => this.#resume(this.#groups);

  constructor(groups: readonly ProcessGroup[]) {
    // Windows cannot suspend a process by signal.
    this.#groups = groups.filter((group) => group.length > 0).length > 1 && process.platform !== 'win32' ? groups : [];
    // A second Ctrl-C skips all `finally` blocks, and a suspended process would never end.
    process.once('exit', this.#resumeAll);
    this.#suspend(this.#groups);
  }

  /** Runs `act`, which takes about `expectedMs`, while only `group` runs. */
  async only<T>(group: ProcessGroup, expectedMs: number, act: () => Promise<T>): Promise<T> {
    if (this.#groups.length === 0) return act();
    const endMs = performance.now() + expectedMs;
    const overdue = this.#groups.filter(
      (other) => other !== group && endMs - this.#suspendedAtMs.get(other)! > suspendedMsMax,
    );
    if (overdue.length > 0) {
      this.#resume(overdue);
      await sleep(lingerMs);
      this.#suspend(overdue);
    }
    this.#resume([group]);
    await sleep(wakeMs);
    const result = await act();
    await sleep(lingerMs);
    this.#suspend([group]);
    return result;
  }

  /** Resumes all processes. */
  close(): void {
    process.off('exit', this.#resumeAll);
    this.#resumeAll();
  }

  #suspend(groups: readonly ProcessGroup[]): void {
    for (const group of groups) {
      for (const child of group) child.kill('SIGSTOP');
      this.#suspendedAtMs.set(group, performance.now());
    }
  }

  #resume(groups: readonly ProcessGroup[]): void {
    for (const child of groups.flat()) child.kill('SIGCONT');
  }
}
