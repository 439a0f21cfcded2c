import { expect, test } from 'vitest';
import { FrameSpaces, type FrameSpace } from '../src/history/frame-space.js';

test('after a burst, the pool of frame buffers shrinks to the number still in use', () => {
  const spaces = new FrameSpaces(1_000, 100_000);
  const use = (count: number): FrameSpace[] => {
    const taken = Array.from({ length: count }, () => spaces.take(10));
    for (const space of taken) spaces.giveBack(space);
    return taken;
  };
  const burst = new Set(use(50));
  for (let looks = 0; looks < 40; looks++) {
    use(3);
    spaces.tick();
  }
  expect(use(50).filter((space) => burst.has(space))).toHaveLength(3);
});
