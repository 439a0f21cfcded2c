import type { RawBatch, RawEvent, WatchRequest } from '@coterie/kv';
import type { KeyEvent, RevisionEvents } from '@coterie/store';
import { batchBytes, passes, watchEvent } from '../apply/watch/watch-events.js';
import type { WatcherIndex, WatcherGroup } from '../apply/watch/watcher-index.js';

/** A batch and its size. Watches that get the same events share one. */
export interface SizedBatch {
  readonly batch: RawBatch;
  readonly bytes: number;
}

export interface Receiver {
  readonly request: WatchRequest;
}

/** Groups visited per unit of work. */
const groupsPerUnit = 8;
/** Batch bytes per unit of work, since each consumer will decode them. */
const bytesPerUnit = 4 * 1024;

/**
 * Delivers one revision to all matching watches of an index.
 *
 * It yields the cost of each step, in units of about a microsecond, so that the caller can interleave other work. Each
 * form of an event is built once, and so is the batch for watches with the same range and options.
 *
 * @param wants a cheap first check of whether a watch needs this revision
 */
export function* fanOut<W extends Receiver>(
  change: RevisionEvents,
  index: WatcherIndex<W>,
  wants: (watch: W) => boolean,
  deliver: (watch: W, sized: SizedBatch) => void,
): Generator<number, void> {
  // Allocated lazily, because most revisions have no watcher.
  let groups = undefined as Map<WatcherGroup<W>, number[]> | undefined;
  for (let at = 0; at < change.events.length; at++) {
    let found = 0;
    index.find(change.events[at]!.key, (group) => {
      found++;
      groups ??= new Map();
      const events = groups.get(group);
      if (events === undefined) groups.set(group, [at]);
      else events.push(at);
    });
    yield 1 + found / groupsPerUnit;
  }
  if (groups !== undefined) yield* deliverToGroups(new SharedChange(change), groups, wants, deliver);
}

function* deliverToGroups<W extends Receiver>(
  shared: SharedChange,
  groups: ReadonlyMap<WatcherGroup<W>, readonly number[]>,
  wants: (watch: W) => boolean,
  deliver: (watch: W, sized: SizedBatch) => void,
): Generator<number, void> {
  /** The events of each range of multi-range watches, which get them in one batch. */
  const multiRange = new Map<W, (readonly number[])[]>();
  for (const [group, events] of groups) {
    const selection = shared.select(events);
    for (const watch of group.watchers) {
      if (!wants(watch)) yield 1 / groupsPerUnit;
      else if (watch.request.ranges.length === 1) yield deliverBatch(watch, selection.of(watch.request), deliver);
      else {
        const parts = multiRange.get(watch);
        if (parts === undefined) multiRange.set(watch, [events]);
        else parts.push(events);
        yield 1;
      }
    }
  }
  for (const [watch, parts] of multiRange) {
    // Checked again, because the watch may have ended since.
    if (!wants(watch)) continue;
    const events = parts.length === 1 ? parts[0]! : [...new Set(parts.flat())].sort((a, b) => a - b);
    yield (
      deliverBatch(watch, shared.select(events).of(watch.request), deliver) +
      (parts.length * events.length) / groupsPerUnit
    );
  }
}

function deliverBatch<W>(
  watch: W,
  sized: SizedBatch | undefined,
  deliver: (watch: W, sized: SizedBatch) => void,
): number {
  if (sized === undefined) return 1;
  deliver(watch, sized);
  return 1 + sized.bytes / bytesPerUnit;
}

/** The events of a revision, with and without `prev`. Each form is built once. */
class SharedChange {
  readonly #change: RevisionEvents;
  readonly #plain: RawEvent[] = [];
  readonly #withPrev: RawEvent[] = [];
  /** The common selections are cached: a single event, and all events. */
  readonly #singles: Selection[] = [];
  #whole: Selection | undefined;

  constructor(change: RevisionEvents) {
    this.#change = change;
  }

  get revision(): number {
    return this.#change.revision;
  }

  event(at: number): KeyEvent {
    return this.#change.events[at]!;
  }

  raw(at: number, prev: boolean): RawEvent {
    const made = prev ? this.#withPrev : this.#plain;
    return (made[at] ??= watchEvent(this.event(at), this.revision, prev));
  }

  /** @param events positions, in order */
  select(events: readonly number[]): Selection {
    if (events.length === 1) return (this.#singles[events[0]!] ??= new Selection(this, events));
    if (events.length === this.#change.events.length) return (this.#whole ??= new Selection(this, events));
    return new Selection(this, events);
  }
}

/** The batches for a subset of a revision's events. */
class Selection {
  readonly #shared: SharedChange;
  readonly #events: readonly number[];
  /** Indexed by `only` and `prev`. Null means that no event passes. */
  readonly #batches: (SizedBatch | null | undefined)[] = [];

  constructor(shared: SharedChange, events: readonly number[]) {
    this.#shared = shared;
    this.#events = events;
  }

  of({ only, prev }: WatchRequest): SizedBatch | undefined {
    const form = (only === undefined ? 0 : only === 'put' ? 1 : 2) + (prev ? 3 : 0);
    let made = this.#batches[form];
    if (made === undefined) this.#batches[form] = made = this.#make(only, prev);
    return made ?? undefined;
  }

  #make(only: WatchRequest['only'], prev: boolean): SizedBatch | null {
    const shared = this.#shared;
    const events: RawEvent[] = [];
    for (const at of this.#events) if (passes(shared.event(at), only)) events.push(shared.raw(at, prev));
    if (events.length === 0) return null;
    const batch: RawBatch = { kind: 'change', revision: shared.revision, events };
    return { batch, bytes: batchBytes(batch) };
  }
}
