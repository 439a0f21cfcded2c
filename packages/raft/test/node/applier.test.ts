import { describe, expect, it } from 'vitest';
import { Applier } from '../../src/node/applier.js';
import { encodeEntryBatch } from '../../src/node/entry-batch.js';
import type { CommittedEntry, Entry } from '../../src/index.js';

function entry(index: number): Entry {
  const data = encodeEntryBatch({ stampMs: 1, wallMs: 1, commands: [Uint8Array.of(index & 255)] });
  return { term: 1, index, kind: 'normal', data };
}

/** A state machine whose entries wait for their data until the test reports it as loaded. */
function world(
  applyMs = 0,
  isLeader = false,
): {
  readonly applier: Applier;
  readonly foreseen: number[];
  readonly loaded: () => void;
  readonly wait: (ms: number) => void;
} {
  let now = 0;
  const clock = { now: () => now };
  const foreseen: number[] = [];
  let open: (() => void) | undefined;
  const ready = new Set<number>();
  const machine = {
    applied: () => ({ index: 0, term: 0 }),
    cluster: () => undefined,
    foresee: ({ index }: CommittedEntry) => {
      foreseen.push(index);
      now += applyMs;
    },
    prepare: ({ index }: CommittedEntry, then: () => void) => {
      open = () => {
        ready.add(index);
        then();
      };
      return ready.has(index);
    },
    apply: () => (now += applyMs),
  };
  const core = { conf: undefined, isLeader, applied: () => undefined };
  const applier: Applier = new Applier(
    core as never,
    machine as never,
    () => undefined,
    clock as never,
    () => applier.run(),
  );
  return { applier, foreseen, loaded: () => open?.(), wait: (ms) => (now += ms) };
}

it('the applier yields to the event loop after fewer than 1,000 commands, and continues in the next slice', () => {
  const { applier, loaded } = world();
  const many = Array.from({ length: 2_500 }, (_, i) => entry(i + 1));
  applier.push(many);
  const seen: number[] = [];
  while (applier.backlog > 0) {
    applier.beginSlice();
    applier.run();
    for (let open = true; open;) {
      const before = applier.applied;
      loaded();
      open = applier.applied > before;
    }
    seen.push(applier.applied);
    expect(applier.paused).toBe(applier.backlog > 0);
    expect(seen.length).toBeLessThan(20);
  }
  const slice = seen[0]!;
  // Some milliseconds, by the bytes of entries and commands.
  expect(slice).toBeGreaterThan(100);
  expect(slice).toBeLessThan(1_000);
  expect(seen).toEqual(seen.map((_, i) => Math.min(2_500, (i + 1) * slice)));
});

it('on a leader, the applier yields to the event loop after five entries that take 10 ms each', () => {
  const { applier, loaded } = world(10, true);
  applier.push(Array.from({ length: 20 }, (_, i) => entry(i + 1)));
  applier.beginSlice();
  applier.run();
  for (let at = 0; at < 20; at++) loaded();
  expect(applier.applied).toBe(5);
});

it('the applier yields after a few milliseconds of its own work, not counting time spent elsewhere', () => {
  const { applier, loaded, wait } = world(1);
  applier.push(Array.from({ length: 20 }, (_, i) => entry(i + 1)));
  const seen: number[] = [];
  while (applier.backlog > 0) {
    wait(10);
    applier.beginSlice();
    wait(1_000);
    applier.run();
    for (let i = 0; i < 20; i++) loaded();
    seen.push(applier.applied);
  }
  expect(seen).toEqual([4, 8, 12, 16, 20]);
});

it.each([
  [100, 25],
  [60_000, 250],
])('with event-loop iterations of %i ms, an apply slice grows to %i ms to keep up', (turnMs, sliceMs) => {
  const { applier, loaded, wait } = world(1);
  applier.push(Array.from({ length: 1_000 }, (_, i) => entry(i + 1)));
  const seen = [1, 2, 3].map(() => {
    wait(turnMs);
    applier.beginSlice();
    applier.run();
    for (let i = 0; i < 300; i++) loaded();
    return applier.applied;
  });
  expect(seen).toEqual([4, 4 + sliceMs, 4 + 2 * sliceMs]);
});

describe('announcing upcoming entries to the state machine (foresee)', () => {
  it('still works after many entries were committed before they could be announced', () => {
    const { applier, foreseen, loaded } = world();
    for (let index = 1; index <= 200; index++) {
      applier.push([entry(index)]);
      applier.run();
      applier.foresee([entry(index)]);
      loaded();
      expect(applier.applied).toBe(index);
    }
    applier.foresee([entry(201)]);
    expect(foreseen).toContain(201);
  });

  it('skips the entry that the state machine is already loading', () => {
    const { applier, foreseen } = world();
    applier.push([entry(1)]);
    applier.run();
    applier.foresee([entry(1), entry(2)]);
    expect(foreseen).toEqual([2]);
  });

  it('covers a limited number of entries after the one being loaded, each once', () => {
    const { applier, foreseen, loaded } = world();
    const entries = Array.from({ length: 200 }, (_, i) => entry(i + 1));
    applier.push(entries);
    applier.run();
    applier.foresee(entries);
    expect(foreseen).toEqual(entries.slice(1, 64).map(({ index }) => index));
    loaded();
    expect(foreseen.slice(63)).toEqual([65]);
  });

  it('is repeated for an index whose entry a new leader replaces', () => {
    const { applier, foreseen } = world();
    applier.foresee([entry(1), entry(2), entry(3)]);
    applier.foresee([{ ...entry(2), term: 2 }]);
    expect(foreseen).toEqual([1, 2, 3, 2]);
  });

  it('stops after a few milliseconds of work', () => {
    const { applier, foreseen } = world(1);
    applier.foresee(Array.from({ length: 20 }, (_, i) => entry(i + 1)));
    expect(foreseen).toEqual([1, 2, 3, 4]);
  });

  it('stops at 64 unapplied entries, and resumes once they are applied', () => {
    const { applier, foreseen, loaded } = world();
    const entries = Array.from({ length: 100 }, (_, i) => entry(i + 1));
    applier.foresee(entries);
    expect(foreseen).toHaveLength(64);
    applier.push(entries);
    applier.run();
    for (let i = 0; i < 100; i++) loaded();
    expect(applier.applied).toBe(100);
    applier.foresee([entry(101)]);
    expect(foreseen.at(-1)).toBe(101);
  });
});
