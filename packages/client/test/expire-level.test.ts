// A member that starts or catches up reports a feature level that its cluster may have left already.
import { createKv } from '@coterie/kv';
import { featureLevels } from '@coterie/kv/commands';
import { memberCapabilities } from '@coterie/session';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { connected, never } from './scripted-member.js';

const capabilities = Object.keys(memberCapabilities);
const current = { state: 'ready', lags: false };
const outdated = [{ lags: true }, { state: 'starting' }];

/** Starts `expire` and a later `put` on a member at level 9. The member answers neither. */
async function startCalls(report: object) {
  const read = vi.fn(never);
  const member = await connected({ get: read, range: read }, { featureLevel: 9, capabilities, ...report });
  const kv = createKv(member.client);
  const calls = Promise.allSettled([kv.expire('k', { ttlMs: 60_000 }), kv.put('k', 'later')]);
  onTestFinished(async () => {
    await member.end(Promise.all([member.client.close(0), calls]));
  });
  await member.pass();
  return { member, sent: () => ({ reads: read.mock.calls.length, writes: member.writes.length }) };
}

describe.each(outdated)('expire on a member that reports level 9 and %j', (report) => {
  test.each([
    [featureLevels.keptValues, { reads: 0, writes: 2 }],
    [9, { reads: 1, writes: 1 }],
  ])('holds later writes back until the level proves to be %i', async (featureLevel, expected) => {
    const { member, sent } = await startCalls(report);
    expect(sent()).toEqual({ reads: 0, writes: 0 });
    await member.announce({ ...current, featureLevel });
    expect(sent()).toEqual(expected);
  });

  test('does not wait if the member lacks the capability', async () => {
    const { sent } = await startCalls({
      ...report,
      capabilities: capabilities.filter((name) => name !== 'keptValues'),
    });
    expect(sent()).toEqual({ reads: 1, writes: 1 });
  });
});

test('expire does not wait on a member that is up to date at level 9', async () => {
  expect((await startCalls(current)).sent()).toEqual({ reads: 1, writes: 1 });
});
