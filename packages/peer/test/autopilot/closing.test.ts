import { expect, test } from 'vitest';
import { Autopilot } from '../../src/autopilot/autopilot.js';
import type { MemberState } from '../../src/membership/membership-policy.js';
import type { AutopilotSettings } from '../../src/options/autopilot-options.js';

const quiet = (): void => undefined;
const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };
const settings = { minVoters: 3, deadAfterMs: 60_000 } as AutopilotSettings;

/** Voters 1 to 3, of which 1 leads, and learners 4 and 5. */
function members(silent?: number): MemberState[] {
  return [1, 2, 3, 4, 5].map((id) => {
    const state = { voter: id < 4, leader: id === 1, healthy: id !== silent, caughtUp: id !== silent, silentMs: 0 };
    return { id, name: `m${id}`, incarnation: 'x', rev: 1, ...state } as MemberState;
  });
}

test('a new leader does not promote a member that announced its shutdown before the election', () => {
  const autopilot = new Autopilot(settings, 1000, logger);
  autopilot.remember(4, 100);
  autopilot.closing(2, 200);
  expect(autopilot.next(members(), 200)).toEqual({ reason: 'closing', demote: [2], promote: [5] });
});

test.each([
  ["lacks the joiner's admission entry", { match: 4 }, true],
  ["has the joiner's admission entry", { match: 5 }, false],
  ['receives a snapshot', { match: 5, healthy: false, caughtUp: false }, true],
  ['is dead, but in the static peer list', { listed: true, healthy: false, caughtUp: false, silentMs: 99_000 }, false],
])(
  'autopilot defers a join, for at most 6 s, only for a lagging voter that it can replace: a voter %s',
  (_, voter, waits) => {
    const autopilot = new Autopilot(settings, 1000, logger);
    const states = members().map((each) => ({
      ...each,
      match: 5,
      ...(each.id === 2 ? voter : {}),
      ...(each.id === 5 ? { joining: true as const } : {}),
    }));
    for (const second of [0, 1, 2, 3, 4, 5]) {
      expect(autopilot.next(states, 1000 * second)).toBeUndefined();
      expect(autopilot.defers(5)).toBe(waits);
    }
    expect(autopilot.next(states, 6000)).toEqual(waits ? { reason: 'silent', promote: [4], demote: [2] } : undefined);
  },
);

test('a new leader ignores an old shutdown notice, because its member may have restarted since', () => {
  const autopilot = new Autopilot(settings, 1000, logger);
  autopilot.remember(2, 100);
  expect(autopilot.next(members(2), 60_000)).toBeUndefined();
});
