import type { DiskOperation, DiskStrike } from '@coterie/mvcc/testing';

/** A one-time fault. `strike` is injected when `point` is reached, after skipping it `skip` times. */
export interface Plan {
  readonly point: string;
  skip: number;
  readonly strike: DiskStrike;
  /** Called just before the fault is injected. */
  readonly fired: () => void;
  /** Whether the fault still applies. Default: always. */
  readonly stillDue?: () => boolean;
}

/** Matches every point. */
export const anyPoint = '*';

/** The planned faults of one machine. Checking costs nothing while there are none. */
export class PlannedFaults {
  #plans: readonly Plan[] = [];
  readonly #changed: () => void;

  /** @param changed called when `idle` changes */
  constructor(changed: () => void) {
    this.#changed = changed;
  }

  get idle(): boolean {
    return this.#plans.length === 0;
  }

  plan(plan: Plan): void {
    this.#set([...this.#plans, plan]);
  }

  /** @returns whether it was still pending */
  cancel(plan: Plan): boolean {
    const pending = this.#plans.includes(plan);
    if (pending) this.#set(this.#plans.filter((other) => other !== plan));
    return pending;
  }

  /** Call it when a point is reached. @returns the fault to inject, if any */
  strike(point: string): DiskStrike | undefined {
    for (const plan of this.#plans) {
      if ((plan.point !== point && plan.point !== anyPoint) || plan.skip-- > 0) continue;
      this.cancel(plan);
      if (plan.stillDue?.() === false) continue;
      plan.fired();
      return plan.strike;
    }
    return undefined;
  }

  #set(plans: readonly Plan[]): void {
    const { idle } = this;
    this.#plans = plans;
    if (idle !== this.idle) this.#changed();
  }
}

/** The failpoint name of a file operation: the file's purpose, then the operation. */
export function diskPoint(operation: DiskOperation, path: string): string {
  return `${purposeOf(path)}.${operation}`;
}

function purposeOf(path: string): string {
  if (path.endsWith('.wal')) return 'wal';
  if (path.endsWith('next.tmp')) return 'segment';
  if (path.endsWith('.history')) return 'history';
  if (path.endsWith('.export')) return 'export';
  if (path.includes('/CURRENT')) return 'current';
  if (path.includes('/IDENTITY')) return 'identity';
  if (/\/wal(-\d+)?$/.test(path)) return 'wal';
  if (path.endsWith('/store')) return 'current';
  return path.includes('/store-') ? 'history' : 'identity';
}
