import type { ChildProcess } from 'node:child_process';
import fs from 'node:fs';
import { MiB, smallestBudget } from './workload.js';

/** The heap that every process of the soak test gets. */
export const smallHeap = '--max-old-space-size=128';

/** The inputs of the formula in `docs/operations/sizing.md`. */
export interface MemoryTerms {
  /** In one process. Default 1. */
  readonly members?: number;
  readonly ttlKeys?: number;
  readonly nameBytes?: number;
  readonly pendingCalls?: number;
  /** The request and the result of one of them. */
  readonly callBytes?: number;
  readonly longReaders?: number;
  readonly revisionBytes?: number;
}

const runtimeBytes = 160 * MiB;

/** The manual's formula at the smallest budget, in MiB. */
export function ceilingOf(terms: MemoryTerms): number {
  const { members = 1, ttlKeys = 0, nameBytes = 0, pendingCalls = 0, callBytes = 0 } = terms;
  const { longReaders = 0, revisionBytes = 0 } = terms;
  const bytes =
    runtimeBytes +
    members * smallestBudget +
    ttlKeys * (nameBytes + 100) +
    pendingCalls * (2 * callBytes + 4096) +
    (longReaders * smallestBudget) / 2 +
    2 * revisionBytes;
  return bytes / MiB;
}

/**
 * Samples a process's anonymous memory, which is what the kernel cannot drop at a container's limit. RSS also counts
 * the tables that LevelDB maps. The parent samples, because a peak may occur while the child's event loop is blocked.
 */
export class MemoryPeak {
  /** Only Linux reports it. Elsewhere every peak is 0. */
  static readonly isMeasured = process.platform === 'linux';
  readonly #child: ChildProcess;
  #peak = 0;

  constructor(child: ChildProcess) {
    this.#child = child;
    const timer = setInterval(() => this.#sample(), 50).unref();
    child.once('exit', () => clearInterval(timer));
  }

  /** The peak since the last call, in MiB. */
  take(): number {
    this.#sample();
    const peak = this.#peak;
    this.#peak = 0;
    return peak;
  }

  #sample(): void {
    const { pid, exitCode, signalCode } = this.#child;
    if (!MemoryPeak.isMeasured || pid === undefined || (exitCode ?? signalCode) !== null) return;
    // A process that has exited and is not reaped yet has no such line.
    const found = /^RssAnon:\s+(\d+)/m.exec(fs.readFileSync(`/proc/${pid}/status`, 'utf8'));
    this.#peak = Math.max(this.#peak, Number(found?.[1] ?? 0) / 1024);
  }
}

/** Empty if a peak in MiB is within the formula. */
export function aboveCeiling(peak: number, terms: MemoryTerms): string[] {
  const ceiling = ceilingOf(terms);
  return peak > ceiling ? [`memory is ${Math.ceil(peak)} MiB, above the ceiling of ${Math.floor(ceiling)}`] : [];
}
