import { Deadlines } from '@coterie/session';
import { SystemClock } from '@coterie/system';
import { expect, test } from 'vitest';
import { MembershipCalls } from '../../src/calls/membership-calls.js';

test.each(['leaving', 'returning'])(
  "ready() times out and advises members.promote for a learner marked '%s' by an interrupted leave()",
  async (mark) => {
    const members = ['a', 'b', 'c'].map((name, i) => ({
      id: i + 1,
      name,
      url: `m://${name}`,
      rev: 9,
      [mark]: i === 2,
    }));
    const status = { id: 3, conf: { voters: [1, 2], votersOutgoing: [] } };
    const lifecycle = { view: { directory: { members } }, stage: { replica: { node: { status: () => status } } } };
    const deadlines = new Deadlines(new SystemClock());
    const calls = new MembershipCalls({ name: 'c' } as never, lifecycle as never, deadlines, undefined as never);
    await expect(calls.untilSettled({ timeoutMs: 20 })).rejects.toMatchObject({
      code: 'ERR_TIMEOUT',
      message: expect.stringContaining("members.promote('c')") as unknown,
    });
  },
);
