import { describe, expect, it } from 'vitest';
import { handovers, takeTurns } from '../src/turns/turn.js';

describe('lock turns', () => {
  it('measure a handover from one release to the next acquisition, in any input order', () => {
    const turns = [
      { asked: 0, had: 900, back: 1000 },
      { asked: 0, had: 100, back: 200 },
      { asked: 0, had: 300, back: 350 },
    ];
    expect(handovers(turns)).toEqual([200, 600]);
  });

  it('are taken by the given number of concurrent clients until the time is over', async () => {
    let held = 0;
    let most = 0;
    const take = async (): Promise<() => Promise<void>> => {
      most = Math.max(most, ++held);
      await new Promise((resolve) => setImmediate(resolve));
      return () => {
        held--;
        return Promise.resolve();
      };
    };
    const turns = await takeTurns(take, { kind: 'lock', name: 'a', clients: 3, ms: 20 });
    expect(most).toBe(3);
    expect(held).toBe(0);
    for (const { asked, had, back } of turns) expect(asked <= had && had <= back).toBe(true);
  });
});
