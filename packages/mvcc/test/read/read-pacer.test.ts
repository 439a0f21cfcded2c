import { expect, test } from 'vitest';
import { openStore } from '../../src/index.js';

// Hits, misses and both from several loops at once: none of them needs the disk.
test.each([
  ['an existing key', 'a', 1],
  ['a missing key', 'b', 1],
  ['an existing key by 64 concurrent loops', 'a', 64],
  ['a key at a given revision', 'a', 1, 2],
])('repeated reads of %s yield to the event loop', async (_what, key, loops, revision?: number) => {
  const store = await openStore({ dir: ':memory:' });
  try {
    await store.put('a', 'x');
    let turns = 0;
    const timer = setInterval(() => turns++, 1);
    let reads = 0;
    // If the reads never yielded, they would all finish before the timer fires, however long they take.
    const readOn = async (): Promise<void> => {
      while (turns < 3 && reads < 3_000_000) {
        await store.get(key, { revision });
        reads++;
      }
    };
    await Promise.all(Array.from({ length: loops }, readOn));
    clearInterval(timer);
    expect(turns).toBe(3);
  } finally {
    await store.close();
  }
});
