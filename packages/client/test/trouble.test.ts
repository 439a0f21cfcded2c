import { CoterieError } from '@coterie/errors';
import { systemClock, systemScheduler } from '@coterie/kv';
import { WriteQueue } from '@coterie/session';
import { describeLag } from '@coterie/system';
import { describe, expect, test } from 'vitest';
// eslint-disable-next-line coterie/package-borders -- the error must come from the code that writes it
import { overloadedError, timeoutError } from '../../session/src/write-errors.js';
import type { MemberPool } from '../src/member-pool.js';
import { withCause } from '../src/trouble.js';

const pool = { report: { name: 'c', leader: 'a', state: 'running', lags: true } } as unknown as MemberPool;
const withLag = { code: 'ERR_OVERLOADED', reason: 'deadline', message: expect.stringContaining(describeLag('c')) };

describe('a client of a lagging member', () => {
  test.each(['quota', 'overloaded'] as const)('reports the lag if the refusal %j lasted until the deadline', (why) => {
    expect(withCause(timeoutError('not-applied', why), pool)).toMatchObject(withLag);
  });

  test('reports the lag if a write timed out in the queue', async () => {
    const queue = new WriteQueue({
      clock: systemClock,
      turns: systemScheduler,
      whyRefuse: () => overloadedError(1, 1),
      take: () => expect.unreachable(),
    });
    const write = queue.write({ kind: 'put', key: 'k', value: new Uint8Array(), prev: false }, { timeoutMs: 1 });
    expect(await write.catch((error: unknown) => withCause(error, pool))).toMatchObject(withLag);
  });

  test('does not report the lag if a write was refused at once', () => {
    const error = overloadedError(1, 1);
    expect(withCause(error, pool)).toBe(error);
  });

  test("does not repeat the lag if the member's error already describes it", () => {
    const error = new CoterieError('ERR_TIMEOUT', { message: describeLag('c', 500), lagEntries: 500 });
    expect(withCause(error, pool)).toBe(error);
  });
});
