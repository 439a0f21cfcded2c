import { setImmediate as turn } from 'node:timers/promises';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Queue, QueueEntry, QueueState } from '../../src/kernel/queue.js';
import type { Fate } from '../world.js';
import { Scene } from './scene.js';

/** Some rule out of many: how much there is, and which groups take it from which. */
interface Spec {
  readonly limit: number;
  /** Whether what an earlier one of the first group has counts for a later one of the second. */
  readonly counts: readonly (readonly boolean[])[];
}

const groups = 3;
const limitMax = 4;

/**
 * Mutexes (a limit of 1), semaphores (all count), read–write locks (readers do not count for readers) and what lies
 * between them. As the kernel asks, it looks at the order alone, and only at those who came before.
 */
function ruleOf({ limit, counts }: Spec): Queue['rule'] {
  return function* ({ entries }: QueueState): Generator<QueueEntry> {
    const before: QueueEntry[] = [];
    for (const entry of entries) {
      const taken = before.filter((each) => counts[groupOf(each)]![groupOf(entry)]).map(permitsOf);
      if (taken.reduce((sum, each) => sum + each, 0) + Math.min(limit, permitsOf(entry)) > limit) return;
      before.push(entry);
      yield entry;
    }
  };
}
const groupOf = ({ ticket }: QueueEntry) => (ticket.limit ?? 0) % groups;
const permitsOf = ({ ticket }: QueueEntry) => ticket.permits ?? 1;

const spec = fc.record<Spec>({
  limit: fc.integer({ min: 1, max: limitMax }),
  counts: fc.array(fc.array(fc.boolean(), { minLength: groups, maxLength: groups }), {
    minLength: groups,
    maxLength: groups,
  }),
});
const process = fc.nat(2);
const which = fc.nat(9);
const step = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      do: fc.constant('enter' as const),
      process,
      queues: fc.constantFrom([0], [1], [0, 1], [0, 1]),
      group: fc.nat(groups - 1),
      permits: fc.integer({ min: 1, max: limitMax }),
      waits: fc.constantFrom(true, true, true, false),
      answerTurns: fc.constantFrom(0, 0, 5, 40),
    }),
  },
  { weight: 5, arbitrary: fc.record({ do: fc.constant('leave' as const), which }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('give up' as const), which }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('stop' as const), process }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('break watches' as const), process }) },
  {
    weight: 1,
    arbitrary: fc.record({
      do: fc.constant('lose' as const),
      process,
      fate: fc.constantFrom<Fate>('lost', 'answer-lost'),
    }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('rest' as const) }) },
);
/** Each with the turns of the event loop that pass before the next one, so that they meet in the middle of things. */
const steps = fc.array(fc.tuple(step, fc.nat(12)), { minLength: 10, maxLength: 60, size: 'max' });

test('under any admission rule and faults, admitted waiters keep holding, and aborted ones leave nothing', async () => {
  let granted = 0;
  await fc.assert(
    fc.asyncProperty(fc.tuple(spec, spec), steps, async (specs, all) => {
      const scene = new Scene(
        specs.map((each, at) => ({ name: `queue ${at}`, prefix: `~recipes/test/${at}/`, rule: ruleOf(each) })),
      );
      for (const [next, turns] of all) {
        const actor = 'process' in next ? scene.processes[next.process]! : undefined;
        if (next.do === 'enter') {
          const { queues, group, permits, waits } = next;
          actor!.nextAnswerTurns = next.answerTurns;
          scene.enter(actor!, queues, { limit: group, permits }, waits);
        } else if (next.do === 'leave') scene.leave(next.which);
        else if (next.do === 'give up') scene.giveUp(next.which);
        else if (next.do === 'stop') await scene.stop(actor!);
        else if (next.do === 'break watches') actor!.watchesBreak = 1;
        else if (next.do === 'lose') scene.lose(actor!, next.fate);
        else await scene.checkAtRest();
        for (let i = 0; i < turns; i++) await turn();
        await scene.checkHolders();
      }
      await scene.checkAtRest();
      await scene.empty();
      granted += scene.granted;
    }),
    { numRuns: 60 },
  );
  expect(granted).toBeGreaterThan(100);
});
