import { describe, expect, it, vi } from 'vitest';
import { Budget, type Allowance } from '../src/budget/budget.js';

const bytesMax = 1 << 20;
const forever = (): Promise<never> => new Promise(() => undefined);

/** Returns a function that opens calls of one account. */
function account(waitMs: number): () => Allowance {
  const [budget, user] = [new Budget(bytesMax, waitMs), {}];
  return () => budget.open(user, { heldBytes: 0 }, () => undefined);
}

describe('a write', () => {
  it('waits for memory, and is refused unapplied at its deadline', async () => {
    for (const waitMs of [60_000, 1]) {
      const open = account(waitMs);
      const [other, work] = [open(), vi.fn(() => Promise.resolve('written'))];
      other.add(bytesMax);
      const outcome = open().write(bytesMax, bytesMax, work);
      expect(work).not.toHaveBeenCalled();
      other.close();
      if (waitMs > 1) expect(await outcome).toBe('written');
      else await expect(outcome).rejects.toMatchObject({ status: 'ResourceExhausted' });
    }
  });
});

it("serves an open stream while small calls have used up the account's memory share", async () => {
  const [budget, user] = [new Budget(bytesMax), {}];
  const stream = budget.open(user, { heldBytes: bytesMax }, () => undefined);
  budget.open(user, { heldBytes: 0 }, () => undefined).add((bytesMax * 2) / 3);
  expect(() => stream.hold(100)).toThrow('memoryBytes');
  stream.holdForStream(100);
  const send = vi.fn(() => stream.waitToSend(10_000));
  await stream.pinEvents([{}], () => 10_000, send);
  expect(send).toHaveResolved();
});

describe('a call that is queued for memory in a lane', () => {
  it('fails at its deadline', async () => {
    const open = account(10);
    void open().fetch('quorum', bytesMax, forever);
    await expect(open().fetch('quorum', 1, forever)).rejects.toMatchObject({ status: 'Unavailable' });
  });

  it('unblocks the next call when it is abandoned', async () => {
    const open = account(60_000);
    void open().fetch('quorum', 1, forever);
    const large = open();
    const abandoned = large.fetch('quorum', bytesMax, forever);
    const next = open().fetch('quorum', 1, (time) => Promise.resolve(time));
    large.abandon();
    await expect(abandoned).rejects.toThrow('timed out');
    expect((await next).timeoutMs).toBeLessThanOrEqual(60_000);
  });
});
