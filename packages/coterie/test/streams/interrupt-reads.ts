import { setImmediate } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { CoterieError } from '../../src/index.js';
import { mustBreak, mustComplete, type Cell, type Timing } from './cells.js';
import { GrpcFailure } from './gateway-reads.js';
import type { Read, Result } from './reads.js';
import { currentBuild, openWorld, slowDownDisk, type Build, type World } from './worlds.js';

type Outcome = Result | 'unsynced' | { readonly error: unknown };

/** A read that is interrupted after `steps` items or chunks. */
export interface Pause {
  readonly steps: number;
  readonly timing: Timing;
}

class Latch {
  isOpen = false;
  open!: () => void;
  readonly opened = new Promise<void>((resolve) => {
    this.open = () => {
      this.isOpen = true;
      resolve();
    };
  });
}

type Moments = Readonly<Record<Timing | 'reconnected', Latch>>;

class Reader {
  readonly begun = new Latch();
  readonly paused = new Latch();
  readonly restarted = new Latch();
  readonly outcomes: Outcome[] = [];
  readonly done: Promise<void>;

  constructor(
    readonly cell: Cell,
    readonly pause: Pause,
    read: Read,
    moments: Moments,
  ) {
    this.done = this.#run(read, moments);
  }

  async #run(read: Read, moments: Moments): Promise<void> {
    const { steps, timing } = this.pause;
    let taken = 0;
    const step = async (): Promise<void> => {
      this.begun.open();
      await moments.reconnected.opened;
      if (++taken !== steps) return;
      this.paused.open();
      await moments[timing].opened;
    };
    do {
      const outcome = await read(step).catch((error: unknown) => ({ error }));
      this.outcomes.push(outcome);
      // A read that fails at once would otherwise starve the interruption.
      await setImmediate();
      this.restarted.open();
    } while (timing === 'repeated' && this.paused.isOpen && !moments.after.isOpen);
  }

  async reach(latch: Latch): Promise<void> {
    await Promise.race([latch.opened, this.done]);
    if (!latch.isOpen) expect(this.outcomes, `${this.cell.read} ended before the interruption`).toEqual([]);
  }
}

/**
 * Pauses readers in the middle of their streams, interrupts them, and checks each outcome against the model. A read
 * that hangs fails by the test's timeout.
 *
 * @param cells of one handle and one interruption
 * @param choose the pauses for a read that takes this many steps
 */
export async function interruptReads(
  cells: readonly Cell[],
  choose: (steps: number) => readonly Pause[],
  build: Build = currentBuild,
): Promise<void> {
  const { handle, interruption } = cells[0]!;
  const world = await openWorld(handle, interruption, build);
  const moments = {
    reconnected: new Latch(),
    before: new Latch(),
    repeated: new Latch(),
    midway: new Latch(),
    after: new Latch(),
  };
  const readers: Reader[] = [];
  const start = async (cell: Cell): Promise<void> => {
    for (const pause of choose(await countSteps(world, cell))) {
      const reader = new Reader(cell, pause, (await world.reader())[cell.read]!, moments);
      readers.push(reader);
      await reader.reach(reader.begun);
    }
  };
  // A client reads the rest of such a state with an iteration, and reports `synced` itself.
  const reconnecting = cells.find(({ read }) => read === 'initial state after a reconnect');
  if (reconnecting !== undefined) {
    await start(reconnecting);
    await world.interrupts['lost connection']!(() => undefined);
  }
  moments.reconnected.open();
  for (const cell of cells) if (cell !== reconnecting) await start(cell);
  for (const reader of readers) await reader.reach(reader.paused);

  const interrupt = world.interrupts[interruption]!;
  await interrupt.prepare?.();
  const repeating = readers.filter(({ pause }) => pause.timing === 'repeated');
  if (repeating.length > 0) slowDownDisk(moments.midway.opened);
  moments.repeated.open();
  for (const reader of repeating) await reader.reach(reader.restarted);
  moments.before.open();
  try {
    await interrupt(moments.midway.open);
  } finally {
    moments.midway.open();
    moments.after.open();
  }
  await Promise.all(readers.map(({ done }) => done));
  expect(readers.flatMap((reader) => faultsOf(reader, world))).toEqual([]);
}

/** Reads without an interruption, which must succeed. */
async function countSteps({ reader, model }: World, { read }: Cell): Promise<number> {
  let steps = 0;
  const count = (): Promise<void> => {
    steps++;
    return Promise.resolve();
  };
  const { items, expected } = (await (await reader())[read]!(count)) as Result;
  expect([items], read).toEqual(expected(model.filled));
  expect(steps, `the steps of ${read}`).toBeGreaterThan(1);
  return steps;
}

function faultsOf({ cell, pause: { steps, timing }, outcomes }: Reader, { model }: World): string[] {
  const faultOf = (outcome: Outcome, repetition: number): string | undefined => {
    // Closing a handle ends its watches normally. The missing `synced` shows that the state is incomplete.
    if (outcome === 'unsynced') return cell.interruption === 'close' ? undefined : 'ended without synced or an error';
    if ('error' in outcome) {
      const proper = outcome.error instanceof (cell.handle === 'gateway' ? GrpcFailure : CoterieError);
      return proper && !mustComplete(cell) ? undefined : `failed with ${String(outcome.error)}`;
    }
    const correct = (repetition === 0 ? [model.filled] : [model.filled, model.latest]).flatMap(outcome.expected);
    if (!correct.some((items) => isDeepStrictEqual(items, outcome.items)))
      return `returned a wrong result, with ${outcome.items.length} of ${correct[0]!.length} items`;
    return steps === 1 && timing === 'after' && mustBreak(cell) ? 'was not interrupted' : undefined;
  };
  const faults = new Set(outcomes.flatMap((outcome, repetition) => faultOf(outcome, repetition) ?? []));
  return [...faults].map((fault) => `${cell.read} (step ${steps}, ${timing}) ${fault}`);
}

/** One reader for each step. Repeating readers pass all steps anyway, and many would starve the interruption. */
export function everyStep(timing: Timing): (steps: number) => Pause[] {
  return (steps) => Array.from({ length: timing === 'repeated' ? 2 : steps }, (_, at) => ({ steps: at + 1, timing }));
}
