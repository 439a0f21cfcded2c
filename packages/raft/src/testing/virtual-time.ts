import { ProcessTime } from './process-time.js';

interface Task {
  readonly atMs: number;
  /** Tasks due at the same time run in the order of their creation, which makes a run repeatable. */
  readonly order: number;
  readonly run: () => void;
}

/** More tasks than any test needs. Beyond it, the simulation is in an endless loop. */
const tasksMax = 1_000_000;

/**
 * Simulated time, which advances only after all due tasks have run. It drives every clock, timer, delay and deferred
 * call of a simulation, so one seed determines every interleaving.
 */
export class VirtualTime {
  #heap: Task[] = [];
  #now = 0;
  #order = 0;

  get now(): number {
    return this.#now;
  }

  get pending(): number {
    return this.#heap.length;
  }

  schedule(delayMs: number, run: () => void): void {
    this.#push({ atMs: this.#now + Math.max(0, delayMs), order: this.#order++, run });
  }

  /**
   * Runs the next task.
   *
   * @returns false if there is none, or none is due by `untilMs` (time then advances to `untilMs`)
   */
  step(untilMs = Infinity): boolean {
    const next = this.#heap[0];
    if (next === undefined || next.atMs > untilMs) {
      if (untilMs !== Infinity) this.#now = Math.max(this.#now, untilMs);
      return false;
    }
    this.#pop();
    this.#now = next.atMs;
    next.run();
    return true;
  }

  /** Runs all due tasks, including those that they schedule. */
  run(): void {
    for (let tasks = 0; this.step(); tasks++) if (tasks > tasksMax) throw new Error('it never comes to rest');
  }

  /** Creates one simulated process's view of time. Once `dead` returns true, nothing more runs in that process. */
  process(dead: () => boolean): ProcessTime {
    return new ProcessTime(this, dead);
  }

  #push(task: Task): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(task);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (before(heap[parent]!, task)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = task;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++;
      if (before(last, heap[child]!)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
  }
}

function before(a: Task, b: Task): boolean {
  return a.atMs !== b.atMs ? a.atMs < b.atMs : a.order < b.order;
}
