import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { responds, type Observed, type Step } from '../../src/autopilot/observed.js';
import { plan } from '../../src/autopilot/plan.js';
import { autopilotSettings, type AutopilotOptions } from '../../src/options/autopilot-options.js';

/** One member per item, such as `voter dead @east`. Ids start at 1, and member 1 leads. */
function members(...items: string[]): Observed[] {
  return items.map((item, i) => {
    const words = item.split(' ');
    const among = <T extends string>(...choices: T[]) => choices.find((choice) => words.includes(choice));
    return {
      id: i + 1,
      leader: i === 0,
      voter: words.includes('voter'),
      condition: among('up', 'silent', 'dead') ?? 'stable',
      closing: words.includes('closing'),
      caughtUp: !words.includes('lagging'),
      listed: words.includes('listed'),
      joining: words.includes('joining') || undefined,
      zone: words.find((word) => word.startsWith('@')),
      wanted: words.includes('promoted') ? 'voter' : words.includes('replica') ? 'learner' : among('demoted'),
    };
  });
}

const times = (count: number, item: string) => Array<string>(count).fill(item);
const next = (items: string[], options: AutopilotOptions = {}) =>
  plan(members(...items), autopilotSettings(options, true)!);

function after(before: Observed[], { promote = [], demote = [], remove = [] }: Step): Observed[] {
  return before
    .filter(({ id }) => !remove.includes(id))
    .map((each) => ({ ...each, voter: promote.includes(each.id) || (each.voter && !demote.includes(each.id)) }));
}

describe('the number of voters that autopilot plans', () => {
  test('is three with up to six members, and five with seven or more', () => {
    expect(next(['voter', 'voter', 'learner'])).toMatchObject({ promote: [3] });
    expect(next([...times(3, 'voter'), ...times(3, 'learner')])).toBeUndefined();
    expect(next([...times(3, 'voter'), ...times(4, 'learner')])).toMatchObject({ promote: [4] });
    expect(next([...times(5, 'voter'), 'learner'])).toMatchObject({ demote: [5] });
  });

  test('stays at five while one of two learners is silent', () => {
    expect(next([...times(5, 'voter'), 'learner', 'learner silent'])).toBeUndefined();
  });

  test('does not grow because of members that a deploy has already stopped', () => {
    expect(next([...times(3, 'voter'), 'learner', ...times(3, 'learner silent closing')])).toBeUndefined();
  });

  test('does not shrink while a voter is down', () => {
    expect(next([...times(4, 'voter'), 'voter silent'])).toBeUndefined();
  });
});

describe('a dead voter', () => {
  test('is replaced in one change', () => {
    const step = next(['voter', 'voter', 'voter dead', 'learner']);
    expect(step).toEqual({ reason: 'dead', promote: [4], remove: [3] });
  });

  test.each(['lagging', 'silent', 'closing', 'demoted', 'replica'])(
    "is not replaced by a learner in the state '%s'",
    (why) => {
      expect(next(['voter', 'voter', 'voter dead', `learner ${why}`])).toBeUndefined();
    },
  );

  test('is removed without a successor only down to minVoters', () => {
    const five = [...times(4, 'voter'), 'voter dead'];
    expect(next(five, { voters: 5 })).toBeUndefined();
    expect(next(five, { voters: 5, minVoters: 4 })).toEqual({ reason: 'dead', remove: [5] });
  });

  test('is not replaced if it is in the static peer list, or if there is no live quorum', () => {
    expect(next(['voter', 'voter', 'voter dead listed', 'learner'])).toBeUndefined();
    expect(next(['voter', 'voter silent', 'voter dead', 'learner'])).toBeUndefined();
  });
});

test('dead learners are removed, unless they are in the static peer list, demoted or joining', () => {
  const learners = ['learner dead', 'learner dead replica', 'learner dead listed', 'learner dead demoted'];
  expect(next([...times(3, 'voter'), ...learners, 'learner silent'])).toEqual({ reason: 'dead', remove: [4, 5] });
  expect(next([...times(3, 'voter'), 'learner dead joining'])).toBeUndefined();
});

test('a learner takes the vote of a closing voter, starting with one that is already silent', () => {
  expect(next(['voter', 'voter', 'voter closing', 'learner'])).toMatchObject({ promote: [4], demote: [3] });
  expect(next(['voter', 'voter closing', 'voter closing silent', 'learner'])).toMatchObject({ demote: [3] });
  expect(next(['voter', 'voter', 'voter closing'])).toBeUndefined();
});

test('autopilot spreads the voters over zones, but swaps in only stable learners, and keeps promoted voters', () => {
  expect(next(['voter @a', 'voter @b', 'learner @a', 'learner @c'])).toMatchObject({ promote: [4] });
  expect(next(['voter @a', 'voter @b', 'voter @c dead', 'learner @a', 'learner @c'])).toMatchObject({ promote: [5] });
  expect(next(['voter @a', 'voter @a', 'voter @b', 'learner @c'])).toMatchObject({ promote: [4], demote: [2] });
  expect(next(['voter @a', 'voter @a', 'voter @b', 'learner @c up'])).toBeUndefined();
  expect(next(['voter @a', 'voter @a', 'voter @b', 'learner @b'])).toBeUndefined();
  expect(next(['voter @a', 'voter @a promoted', 'voter @b', 'learner @c'])).toBeUndefined();
});

test('for any cluster, planned changes end, and respect the quorum, minVoters, the peer list and demotions', () => {
  const member = fc
    .tuple(
      fc.constantFrom('voter', 'learner'),
      fc.constantFrom('', '', '', 'up', 'silent', 'dead'),
      fc.constantFrom('', '', '', '', 'closing', 'lagging', 'listed', 'demoted', 'replica', 'promoted'),
      fc.constantFrom('', '@a', '@b', '@c'),
    )
    .map((words) => words.join(' '));
  const options = fc.constantFrom<AutopilotOptions>({}, { voters: 1 }, { voters: 5 }, { voters: 5, minVoters: 2 });
  const property = fc.property(fc.array(member, { maxLength: 12 }), options, (others, given) => {
    const settings = autopilotSettings(given, true)!;
    let now = members('voter', ...others);
    for (let count = 0, step = plan(now, settings); step !== undefined; step = plan(now, settings)) {
      expect(++count).toBeLessThan(40);
      const then = after(now, step);
      const [was, is] = [now, then].map((all) => all.filter(({ voter }) => voter)) as [Observed[], Observed[]];
      for (const voters of [was, is]) expect(voters.filter(responds).length).toBeGreaterThan(voters.length / 2);
      expect(is.length).toBeGreaterThanOrEqual(Math.min(was.length, settings.minVoters));
      for (const { id, listed, voter, wanted } of now) {
        const later = then.find((each) => each.id === id);
        if (listed === true) expect(later?.voter).toBeOneOf([voter, true]);
        if (wanted === 'demoted' && !voter) expect(later?.voter).toBe(false);
      }
      now = then;
    }
  });
  fc.assert(property, { numRuns: 1000 });
});

test('a joiner that is reserved to replace a silent voter does not take the vote of a closing one', () => {
  const voter = { voter: true, leader: false, condition: 'stable', closing: false, caughtUp: true } as const;
  const members = [
    { ...voter, id: 1, closing: true },
    { ...voter, id: 2, condition: 'silent', caughtUp: false },
    { ...voter, id: 3, leader: true },
    { ...voter, id: 4, voter: false, joining: true, standby: true },
  ] as const;
  expect(plan(members, { voters: undefined, minVoters: 3, deadAfterMs: 30_000 })).toBeUndefined();
});
