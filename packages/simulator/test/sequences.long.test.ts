import { expect, test } from 'vitest';
import { runSeed } from '../src/index.js';
import { describeSequence, sequenceCount, sequenceOf, type Sequence } from '../src/sequences/sequence.js';

test('consecutive seeds give each sequence once', () => {
  const all = Array.from({ length: sequenceCount(2) }, (_, at) => describeSequence(sequenceOf(1_000_000 + at, 2)));
  expect(new Set(all).size).toBe(all.length);
});

test.each([
  ['promoted learners keep their votes on new disks', 'promoted', false, 'replaceDisk follower, replaceDisk follower'],
  ['a new name replaces a founder that has moved', 'static', false, 'moveByList follower, newName previous'],
  [
    'an added learner returns from an outage as a learner',
    'discovery',
    true,
    'demote follower, addLearnerByCall, outage previous',
  ],
  [
    'a promoted learner returns from an outage as a voter',
    'static',
    true,
    'addLearnerByOption, promote previous, outage previous',
  ],
  ['a replaced founder is not dialed', 'static', false, 'newName follower, moveByList previous'],
  [
    'a member behind a proxy keeps its address',
    'discovery',
    true,
    'addVoter, moveByCall previous, outage previous, replaceDisk previous',
  ],
  ['a removal ends a role', 'restore', false, 'addLearnerByCall, remove previous, replaceDisk previous'],
  ['a recovery revives no earlier role', 'static', false, 'addLearnerByCall, promote previous, recover'],
  ['the promotion of a voter is recorded', 'discovery', true, 'promote follower, addVoter, restart follower'],
] as const)('%s', async (_, beginning, autopilot, steps) => {
  const sequence = { beginning, autopilot, steps: steps.split(', ').map((step) => step.split(' ')) };
  const { problems, counts } = await runSeed(1, { sequence: sequence as unknown as Sequence });
  expect(problems).toEqual([]);
  expect(counts).not.toHaveProperty('step skipped');
});

test.each([
  [
    'a wiped member finds a leader that is behind a proxy',
    4444,
    'solo',
    true,
    'moveByCall follower, promote previous, replaceDisk leader',
  ],
  [
    'a notice from before a restart does not leave two voters',
    8153,
    'promoted',
    true,
    'restart follower, newName previous, newName leader',
  ],
  [
    'a spare learner takes the vote of a demoted leader in the same change',
    10_292,
    'discovery',
    true,
    'addVoter, demote leader, newName leader',
  ],
  [
    'a spare learner takes the vote of a member that leaves in the same change',
    8263,
    'promoted',
    true,
    'addVoter, leave leader, newName leader',
  ],
  [
    'a learner that has just restarted counts as a spare',
    1443,
    'promoted',
    true,
    'addVoter, demote previous, newName leader',
  ],
  [
    'founders that a restored member has called do not bootstrap',
    2530,
    'static',
    false,
    'addLearnerByOption, restoreOn previous',
  ],
  [
    'a restore revives no former address',
    140_630,
    'static',
    false,
    'remove follower, replaceDisk previous, restoreOn previous',
  ],
  [
    'the last founder is restored and gets the addresses of the others',
    167_356_773,
    'restore',
    true,
    'newName leader, remove leader, restoreOn leader',
  ],
])('%s', async (_, seed, beginning, autopilot, steps) => {
  const sequence = { beginning, autopilot, steps: steps.split(', ').map((step) => step.split(' ')) };
  expect((await runSeed(seed, { sequence: sequence as unknown as Sequence })).problems).toEqual([]);
});
