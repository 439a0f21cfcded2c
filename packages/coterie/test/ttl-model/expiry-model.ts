import type { BuildName } from './builds.js';
import { durationText, type Kind, type Layout } from './history.js';

/** Log time counts whole ms, and each new leader adds one. */
const roundingMs = 20;
/** What a stop may fail to count: a second for the skew between two boots, and the error of an uptime in seconds. */
const uncountedMsMax = 2_500;
/** The running time that a crash may lose, if the downtime is not counted. */
const lostByCrashMsMax = 60_000;
/** How long a process may take to notice that the clock was set. */
const noticeMsMax = 1_000;

/** A longer lease is charged for an outage as a key is. */
const sparedTtlMsMax = 3_600_000;

/** The true times at which a call began and ended. It took effect in between. */
export interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

/** What the model sees of the machine. */
export interface Clocks {
  readonly nowMs: number;
  readonly errorMs: number;
  readonly hasBootId: boolean;
}

/** Something that has not been seen to expire. All times are true times. */
export interface Item {
  readonly kind: Kind;
  readonly ttlMs: number;
  /** A counter's value, a job's id, or a lease's. */
  readonly value: number | string;
  /** When it would expire if all time counted. */
  readonly dueMs: number;
  earliestMs: number;
  latestMs: number;
  /** By how much a wrong clock may have shortened it, beyond `earliestMs`, since its time was last read. */
  doubtMs: number;
  /** How far the clock was behind at its write. */
  readonly behindMs: number;
  /** What it has lived through, for the counts of cases. */
  readonly met: Set<'a start in 1970' | 'a rollback' | 'a restore'>;
}

/** Everything since the last process stopped, or since it wrote the backup that was restored. */
interface Downtime {
  readonly fromMs: number;
  readonly crashed: boolean;
  /** The last release has had a part in it, and need not record times. */
  released: boolean;
  /** The clock was correct whenever it could be read. */
  correct: boolean;
  /** When it had certainly begun for leases: at the end of the stop, or of the backup that was restored first. */
  sparedFromMs: number;
  restored: boolean;
}

/** The model's part of a directory or a backup. */
export interface Contents {
  readonly items: Map<string, Item>;
  /** Undefined while a process runs. */
  downtime: Downtime | undefined;
  /** There was a reboot or a restore since the current build last started, so only the wall clock has the time. */
  moved: boolean;
  /** The most that the clock was ahead at a restore since then. */
  aheadAtRestoreMs: number;
  /**
   * The latest deadline that has existed under a clock that was ahead. Until then, a correct clock looks like a slow
   * one, which must cost those items nothing.
   */
  distrustedUntilMs: number;
}

export interface Backup {
  readonly contents: Contents;
  readonly build: BuildName;
}

/**
 * The earliest and the latest time at which each item may expire, by the rules of the manual.
 *
 * Nothing expires before its time, with two exceptions. A start after a reboot or a restore trusts the wall clock, so
 * it may take off as much as that is ahead. And an item that was written under a slow clock may lose that difference.
 *
 * Running time always counts. Downtime must count if the clock was correct at both of its ends, or was not touched
 * within one boot. Other downtime may count.
 *
 * A lease from `lease()` keeps its time from a backup until the restored directory starts. One of up to an hour also
 * keeps it during a cluster's outage and a peer's reboot, after which it may have its whole TTL again. No clock
 * shortens such a lease on a peer. For a longer one, that time may count, and must if a key has a TTL of its own.
 */
export class ExpiryModel {
  readonly #clocks: Clocks;
  #contents: Contents = {
    items: new Map(),
    downtime: undefined,
    moved: false,
    aheadAtRestoreMs: 0,
    distrustedUntilMs: 0,
  };
  #build: BuildName = 'current';
  /** The clock was set, or the machine has slept, since the last start. */
  #disturbed = false;
  #clockSetMs = 0;

  constructor(clocks: Clocks) {
    this.#clocks = clocks;
  }

  get items(): ReadonlyMap<string, Item> {
    return this.#contents.items;
  }

  written(name: string, { kind, ttlMs, value }: Pick<Item, 'kind' | 'ttlMs' | 'value'>, span: Span): void {
    const earliestMs = span.fromMs + ttlMs;
    const latestMs = span.toMs + ttlMs;
    const behindMs = Math.max(0, -this.#clocks.errorMs);
    const times = { dueMs: latestMs, earliestMs, latestMs, doubtMs: 0, behindMs };
    this.#contents.items.set(name, { kind, ttlMs, value, ...times, met: new Set() });
    this.#noteClock();
  }

  /** A counter has another value, and keeps its deadline. */
  counted(name: string, value: number): void {
    this.#contents.items.set(name, { ...this.items.get(name)!, value });
  }

  rebooted(): void {
    this.#contents.moved = true;
  }

  clockSet(): void {
    this.#disturbed = true;
    this.#clockSetMs = this.#clocks.nowMs;
    if (this.#contents.downtime === undefined) this.#noteClock();
  }

  suspended(ms: number): void {
    this.#disturbed = true;
    for (const item of this.items.values()) item.latestMs += ms;
    this.#contents.distrustedUntilMs += ms;
  }

  /** Call it before the process begins to stop. */
  stopping(crashed: boolean): void {
    this.#contents.downtime = this.#downtimeFromNow(crashed);
  }

  stopped(): void {
    this.#contents.downtime!.sparedFromMs = this.#clocks.nowMs;
  }

  /** Call it before the backup begins. */
  backUp(build: BuildName): Backup {
    const { errorMs } = this.#clocks;
    const contents = structuredClone(this.#contents);
    const downtime = (contents.downtime ??= this.#downtimeFromNow(false));
    downtime.released ||= build === 'released';
    downtime.correct &&= errorMs === 0;
    return { contents, build };
  }

  /** @param takenMs when the backup had ended */
  restored(backup: Backup, takenMs: number, build: BuildName, span: Span): void {
    const { errorMs } = this.#clocks;
    const contents = (this.#contents = structuredClone(backup.contents));
    const downtime = contents.downtime!;
    if (!downtime.restored) downtime.sparedFromMs = takenMs;
    downtime.restored = true;
    downtime.released ||= build === 'released';
    downtime.correct &&= errorMs === 0;
    contents.moved = true;
    contents.aheadAtRestoreMs = Math.max(contents.aheadAtRestoreMs, errorMs);
    if (backup.build === 'current') return;
    // The backups of the last release do not say when their TTLs were measured, and restore as they always have.
    for (const item of this.items.values()) if (item.kind !== 'lease') item.earliestMs += span.fromMs - takenMs;
  }

  /** @param span from the open until the first reads were answered */
  started(build: BuildName, layout: Layout, span: Span): void {
    const contents = this.#contents;
    const { downtime } = contents;
    if (downtime !== undefined) {
      const mustCount = build === 'current' && this.#mustCount(downtime);
      const uncountedMs = span.toMs - downtime.fromMs + (downtime.crashed ? lostByCrashMsMax : 0);
      const { hasBootId } = this.#clocks;
      const rebooted = build === 'current' && !downtime.restored && contents.moved;
      const mustSpare = layout === 'cluster' || (rebooted && hasBootId && !downtime.released);
      // Without a boot id, a step of the clock looks like a reboot.
      const maySpare = mustSpare || rebooted || (!hasBootId && (this.#disturbed || downtime.released));
      const hasTtlKeys = [...this.items.values()].some(
        ({ kind, earliestMs, doubtMs }) => kind !== 'lease' && earliestMs - doubtMs > downtime.sparedFromMs,
      );
      for (const item of this.items.values()) {
        const isShared = item.kind === 'lease' && layout !== 'store' && item.ttlMs <= sparedTtlMsMax;
        const keepsTime = (item.kind === 'lease' && downtime.restored) || (isShared && mustSpare);
        const mayRenew = isShared && maySpare;
        const mayPause = item.kind === 'lease' && layout !== 'store' && maySpare && !hasTtlKeys;
        item.latestMs += uncountedMsMax + (mustCount && !keepsTime && !mayRenew && !mayPause ? 0 : uncountedMs);
        if (keepsTime) item.earliestMs += span.fromMs - downtime.sparedFromMs;
        else if (build === 'current' && !isShared) item.doubtMs += this.#permittedLossMs(item);
        if (mayRenew) item.latestMs = Math.max(item.latestMs, span.toMs + item.ttlMs);
      }
      contents.distrustedUntilMs += uncountedMsMax + (mustCount && !downtime.restored ? 0 : uncountedMs);
    }
    contents.downtime = undefined;
    if (build === 'current') Object.assign(contents, { moved: false, aheadAtRestoreMs: 0 });
    this.#build = build;
    this.#disturbed = false;
    this.#noteClock();
  }

  /** Whether the item must be gone at this time. */
  isOverdue(item: Item, atMs: number): boolean {
    return item.latestMs + roundingMs < atMs;
  }

  /** The item was found. @param leftMs its remaining time, if it can be read @returns what is wrong with that */
  found(name: string, leftMs: number | undefined, span: Span): string | undefined {
    const item = this.items.get(name);
    if (item === undefined) return `${name} is back after it had expired`;
    if (this.isOverdue(item, span.fromMs)) {
      return `${name} is served ${durationText(span.fromMs - item.latestMs)} after its latest time`;
    }
    if (leftMs === undefined) return undefined;
    const earlyMs = item.earliestMs - item.doubtMs - (span.toMs + leftMs);
    const lateMs = span.fromMs + leftMs - item.latestMs;
    const has = `${name} has ${durationText(leftMs)} left`;
    if (earlyMs > roundingMs) return `${has}, and would expire ${durationText(earlyMs)} early`;
    if (lateMs > roundingMs) return `${has}, and would expire ${durationText(lateMs)} late`;
    // What a start has done is now known, and no excuse for later ones.
    if (item.doubtMs > 0) item.earliestMs = Math.min(item.earliestMs, span.fromMs + leftMs);
    item.doubtMs = 0;
    // A member's estimate may include the election, in which log time has paused.
    item.latestMs = Math.min(item.latestMs, span.toMs + leftMs + uncountedMsMax);
    return undefined;
  }

  /** The item was not found. @returns what is wrong with that */
  missing(name: string, span: Span): string | undefined {
    const item = this.items.get(name);
    if (item === undefined) return undefined;
    this.#contents.items.delete(name);
    const earlyMs = item.earliestMs - item.doubtMs - span.toMs;
    return earlyMs > roundingMs ? `${name} has expired at least ${durationText(earlyMs)} early` : undefined;
  }

  #noteClock(): void {
    if (this.#clocks.errorMs <= 0) return;
    const deadlines = [...this.items.values()].map((item) => item.latestMs);
    this.#contents.distrustedUntilMs = Math.max(this.#contents.distrustedUntilMs, ...deadlines);
  }

  #downtimeFromNow(crashed: boolean): Downtime {
    const { nowMs, errorMs } = this.#clocks;
    const noticed = !crashed || nowMs - this.#clockSetMs > noticeMsMax;
    const correct = errorMs === 0 && noticed && nowMs > this.#contents.distrustedUntilMs;
    const released = this.#build === 'released';
    return { fromMs: nowMs, sparedFromMs: nowMs, crashed, released, correct, restored: false };
  }

  #mustCount({ released, correct }: Downtime): boolean {
    if (released) return false;
    const sameClocks = !this.#contents.moved && !this.#disturbed;
    return sameClocks || (correct && this.#clocks.errorMs === 0);
  }

  #permittedLossMs({ behindMs }: Item): number {
    const { errorMs, hasBootId } = this.#clocks;
    const { moved, aheadAtRestoreMs } = this.#contents;
    // Without a boot id, a step of the clock looks like a reboot.
    const trustsWall = moved || !hasBootId;
    return behindMs + (trustsWall ? Math.max(0, errorMs, aheadAtRestoreMs) : 0);
  }
}
