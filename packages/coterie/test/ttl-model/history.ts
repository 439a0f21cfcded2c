import { SeededRandom } from '@coterie/raft/testing';
import type { BuildName } from './builds.js';
import type { ClockError } from './fake-system.js';

export const secondMs = 1_000;
export const minuteMs = 60 * secondMs;
export const hourMs = 60 * minuteMs;
export const dayMs = 24 * hourMs;

/** What has a deadline: a key's own TTL, that of a counter, a lease from `lease()` with one key, or a job's delay. */
export const kinds = ['key', 'counter', 'lease', 'job'] as const;
export type Kind = (typeof kinds)[number];

/** Whose directory it is: that of `openStore`, or of a cluster's only member. */
export type SoloLayout = 'store' | 'peer';

/** The three members of a cluster share one machine, and stop together. The simulator gives each its own clock. */
export type Layout = SoloLayout | 'cluster';

/** A step that does not fit the state, such as a write while nothing runs, is skipped. So any step can be removed. */
export type Step =
  | { readonly do: 'start'; readonly build: BuildName; readonly shared?: boolean }
  | { readonly do: 'stop' | 'crash' }
  | { readonly do: 'write'; readonly kind: Kind; readonly id: number; readonly ttlMs: number }
  | { readonly do: 'renew'; readonly kind: 'key' | 'lease'; readonly id: number }
  | { readonly do: 'wait' | 'suspend'; readonly ms: number }
  | { readonly do: 'reboot' | 'set clock'; readonly error: ClockError }
  /** A running process backs itself up. Otherwise `build` reads the directory. */
  | { readonly do: 'back up'; readonly build: BuildName }
  /** Replaces the directory with the newest backup. */
  | { readonly do: 'restore'; readonly build: BuildName; readonly layout: SoloLayout };

export interface History {
  readonly layout: Layout;
  readonly hasBootId: boolean;
  readonly steps: readonly Step[];
}

const idsPerKind = 3;
const ttlsMs = [5 * secondMs, minuteMs, 20 * minuteMs, 3 * hourMs, 2 * dayMs, 30 * dayMs, 400 * dayMs];
const waitsMs = [8 * secondMs, 5 * minuteMs, hourMs, 9 * hourMs, 3 * dayMs];
const errorsMs = [30 * secondMs, 2 * hourMs, 5 * dayMs, 365 * dayMs];

/** The faults of one history. Shares are probabilities, at each point where the event can happen. */
interface Theme {
  readonly slow?: true;
  readonly fast?: true;
  readonly releasedShare?: number;
  readonly backupShare?: number;
}

/** Most themes leave faults out, because a wrong clock or a run of the last release widens what the model permits. */
const themes: readonly Theme[] = [
  { backupShare: 0.6 },
  { slow: true },
  { releasedShare: 0.4, backupShare: 0.2 },
  { slow: true, backupShare: 0.4 },
  { slow: true, fast: true },
  { slow: true, releasedShare: 0.3 },
  { fast: true, backupShare: 0.4 },
  { slow: true, fast: true, releasedShare: 0.3, backupShare: 0.3 },
];

/** Draws the steps of one history. */
class Generator {
  readonly #random: SeededRandom;
  readonly #steps: Step[] = [];
  readonly #errors: ClockError[] = [];
  readonly #releasedShare: number;
  readonly #backupShare: number;
  #hasBackup = false;
  /** Since the last run. */
  #restored = false;

  constructor(seed: number) {
    const random = (this.#random = new SeededRandom(seed));
    const { slow, fast, releasedShare = 0, backupShare = 0 } = themes[seed % themes.length]!;
    if (slow) this.#errors.push('1970', '1970', -random.pick(errorsMs), -random.pick(errorsMs));
    if (fast) this.#errors.push(random.pick(errorsMs), random.pick(errorsMs), random.pick(errorsMs));
    this.#releasedShare = releasedShare;
    this.#backupShare = backupShare;
  }

  history(runs: number, layout: Layout = this.#layout()): History {
    for (let run = 1; run < runs; run++) {
      this.#run(run === 1);
      this.#downtime();
    }
    this.#steps.push({ do: 'start', build: 'current' });
    return { layout, hasBootId: this.#random.chance(0.7), steps: this.#steps };
  }

  #run(first: boolean): void {
    const random = this.#random;
    this.#steps.push({ do: 'start', build: this.#build(), shared: random.chance(0.3) });
    if (first) this.#writeEachKind();
    if (this.#restored) this.#steps.push({ do: 'renew', kind: 'lease', id: 0 });
    this.#restored = false;
    // Some runs write nothing, and some end before any timer has fired.
    for (let phases = random.pick([0, 1, 1, 2, 2]); phases > 0; phases--) {
      this.#maybeSetClock(0.25);
      if (random.chance(0.1)) this.#steps.push({ do: 'suspend', ms: random.pick(waitsMs) });
      for (let writes = random.pick([0, 1, 2, 4]); writes > 0; writes--) this.#write();
      this.#maybeSetClock(0.1);
      if (random.chance(0.4)) this.#wait();
      if (random.chance(0.3)) this.#writeEachKind();
      this.#maybeBackUp();
    }
    this.#steps.push({ do: random.chance(0.35) ? 'crash' : 'stop' });
  }

  #downtime(): void {
    const random = this.#random;
    this.#wait();
    if (random.chance(0.5)) {
      this.#steps.push({ do: 'reboot', error: this.#error() });
      // The new uptime may be above the old one.
      if (random.chance(0.4)) this.#wait();
    }
    this.#maybeSetClock(0.2);
    this.#maybeBackUp();
    // A second restore may be that of a directory that was restored and never started.
    for (let restores = this.#hasBackup ? random.pick([0, 0, 1, 1, 1, 2]) : 0; restores > 0; restores--) {
      this.#wait();
      this.#steps.push({ do: 'restore', build: this.#build(0.15), layout: this.#layout() });
      this.#restored = true;
      this.#wait();
      if (random.chance(0.3)) this.#steps.push({ do: 'reboot', error: this.#error() });
      if (restores > 1) this.#maybeBackUp();
    }
  }

  #writeEachKind(): void {
    for (const kind of kinds) this.#steps.push({ do: 'write', kind, id: 0, ttlMs: this.#random.pick(ttlsMs) });
  }

  #write(): void {
    const random = this.#random;
    const kind = random.pick<Kind>([...kinds, 'key', 'lease']);
    const id = random.nextInt(idsPerKind);
    if ((kind === 'key' || kind === 'lease') && random.chance(0.25)) this.#steps.push({ do: 'renew', kind, id });
    else this.#steps.push({ do: 'write', kind, id, ttlMs: random.pick(ttlsMs) });
  }

  #wait(): void {
    if (this.#random.chance(0.9)) this.#steps.push({ do: 'wait', ms: this.#random.pick(waitsMs) });
  }

  #maybeSetClock(share: number): void {
    if (this.#errors.length > 0 && this.#random.chance(share)) {
      this.#steps.push({ do: 'set clock', error: this.#error() });
    }
  }

  #maybeBackUp(): void {
    if (!this.#random.chance(this.#backupShare)) return;
    this.#steps.push({ do: 'back up', build: this.#build(0.25) });
    this.#hasBackup = true;
  }

  #error(): ClockError {
    return this.#errors.length > 0 && this.#random.chance(0.5) ? this.#random.pick(this.#errors) : 0;
  }

  #build(releasedShareMin = 0): BuildName {
    return this.#random.chance(Math.max(releasedShareMin, this.#releasedShare)) ? 'released' : 'current';
  }

  #layout(): SoloLayout {
    return this.#random.pick<SoloLayout>(['store', 'peer']);
  }
}

export function randomHistory(seed: number): History {
  return new Generator(seed).history(7);
}

/** It is shorter, because each start takes an election. */
export function randomClusterHistory(seed: number): History {
  return new Generator(seed).history(4, 'cluster');
}

/** A duration in its largest unit, such as `1.5 h`. */
export function durationText(ms: number): string {
  const units = Object.entries({ d: dayMs, h: hourMs, min: minuteMs, s: secondMs });
  const [unit, unitMs] = units.find(([, each]) => Math.abs(ms) >= each) ?? ['ms', 1];
  return `${Number((ms / unitMs).toFixed(3))} ${unit}`;
}

function clockText(error: ClockError): string {
  if (error === '1970') return 'in 1970';
  return error === 0 ? 'correct' : `${durationText(Math.abs(error))} ${error > 0 ? 'ahead' : 'behind'}`;
}

function stepText(step: Step): string {
  switch (step.do) {
    case 'start':
      return `start the ${step.build} build${step.shared === true ? ' (a peer as a shared one)' : ''}`;
    case 'stop':
    case 'crash':
      return step.do;
    case 'write':
      return `write ${step.kind}-${step.id} for ${durationText(step.ttlMs)}`;
    case 'renew':
      return `renew ${step.kind}-${step.id}`;
    case 'wait':
    case 'suspend':
      return `${step.do} ${durationText(step.ms)}`;
    case 'reboot':
    case 'set clock':
      return `${step.do}: ${clockText(step.error)}`;
    case 'back up':
      return `back up (if stopped, with the ${step.build} build)`;
    case 'restore':
      return `restore as a ${step.layout} with the ${step.build} build`;
  }
}

export function historyText({ layout, hasBootId, steps }: History): string {
  return [`a ${layout}, ${hasBootId ? 'with' : 'without'} a boot id`, ...steps.map(stepText)].join('\n  ');
}
