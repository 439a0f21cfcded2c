import { SeededRandom } from '@coterie/raft/testing';
import { test } from 'vitest';
import { cellsOf, handles, interruptions, timings } from './cells.js';
import { interruptReads } from './interrupt-reads.js';

const seed = Number(process.env['COTERIE_FUZZ_SEED'] ?? 1);

const cells = handles.flatMap((handle) => interruptions.flatMap((interruption) => cellsOf(handle, interruption)));
const sampler = new SeededRandom(seed);
const sample = Array.from({ length: 3 }, () => sampler.pick(cells));

test.each(sample)('$handle, $interruption: $read is complete or fails', (cell) => {
  const random = new SeededRandom(seed + cells.indexOf(cell));
  return interruptReads([cell], (steps) => [
    { steps: 1, timing: 'after' },
    { steps: 1 + random.nextInt(steps), timing: random.pick(timings) },
  ]);
});

// A stopping host still answers on its socket, so these cells are in every sample.
test.each([
  ['initial state after a reconnect', 'midway'],
  ['history of an uncached key', 'repeated'],
] as const)("iterate and %s are complete although a shared peer's host stops (%s)", (name, timing) => {
  const chosen = cellsOf('shared peer', 'takeover').filter(({ read }) => read === 'iterate' || read === name);
  return interruptReads(chosen, () => [{ steps: 2, timing }]);
});

test('a client resumes each read at its key and revision', () =>
  interruptReads(cellsOf('client', 'lost connection'), () => [{ steps: 2, timing: 'after' }]));
