// A member joins while voters fail in generated ways. Once it is ready, an operator takes the next machine down.
import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { Autopilot } from '../../src/autopilot/autopilot.js';
import type { TrackedMember } from '../../src/membership/member-states.js';
import { nextEdit } from '../../src/membership/next-edit.js';

const electionTimeoutMs = 1000;
const tickMs = 200;
const joinerId = 50;
const quiet = (): void => undefined;
const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };

const sound = { healthy: true, caughtUp: true, match: joinerId, silentMs: 0 };
const behind = { ...sound, caughtUp: false, match: joinerId - 1 };
const silent = (silentMs: number) => ({ ...behind, healthy: silentMs <= electionTimeoutMs / 2, silentMs });

/** What the leader sees of a member, by the time since the admission and a drawn duration. */
const behaviors = {
  sound: () => sound,
  flickering: (nowMs, ms) => (nowMs % (1000 + (ms % 1500)) < tickMs ? { ...silent(600), match: joinerId } : sound),
  // At first it still counts as caught up.
  killed: (nowMs) => ({ ...silent(nowMs), caughtUp: nowMs < 500 }),
  'killed later': (nowMs, ms) => (nowMs < ms ? sound : { ...silent(nowMs - ms), match: joinerId }),
  restarting: (nowMs, ms) => (nowMs < ms ? silent(nowMs) : sound),
  // Late messages of a killed voter look the same.
  'crash loop': (nowMs, ms) => silent(nowMs % ms),
  'hung disk': () => behind,
  'disk hangs later': (nowMs, ms) => (nowMs < ms ? sound : { ...behind, match: joinerId }),
  'catching up': (nowMs, ms) => (nowMs < ms ? behind : sound),
  'receiving a snapshot': () => ({ ...behind, healthy: false, match: joinerId }),
} satisfies Record<string, (nowMs: number, ms: number) => typeof sound>;

type Behavior = keyof typeof behaviors;

/** The leader comes first, and the joiner last. A minority of the voters fails, and other members may flicker. */
function draw(seed: number) {
  const random = new SeededRandom(seed);
  const voters = random.pick([3, 5]);
  const count = voters + random.nextInt(3) + 1;
  const zones = random.pick([['a'], ['a', 'b', 'c']]);
  const scripts = Array.from({ length: count }, (_, i) => {
    const fails = i > 0 && i < voters / 2;
    const kinds = fails ? Object.keys(behaviors) : i === 0 ? ['sound'] : ['sound', 'sound', 'flickering'];
    return {
      id: i === count - 1 ? joinerId : i + 1,
      kind: random.pick(kinds) as Behavior,
      ms: 200 + random.nextInt(random.pick([3000, 12_000])),
      listed: fails && random.chance(0.2),
      zone: random.pick(zones),
    };
  });
  return { seed, voters, scripts, catchUpMs: random.nextInt(random.pick([500, 12_000])) };
}

/** A listed voter keeps its vote, so a join must not wait for it. */
const isFailing = ({ voter, listed, caughtUp, match }: TrackedMember): boolean =>
  voter && listed !== true && (!caughtUp || match! < joinerId);

function record(id: number, fields: Partial<TrackedMember>): TrackedMember {
  const names = { name: `m${id}`, url: `ws://m${id}`, incarnation: 'x' };
  return { id, ...names, rev: 1, leader: id === 1, voter: false, lag: 0, stalledMs: 0, ...sound, ...fields };
}

function join(drawn: ReturnType<typeof draw>): 'voter' | 'learner' {
  const { voters, scripts, catchUpMs } = drawn;
  const policy = new Autopilot({ voters, minVoters: 3, deadAfterMs: 60_000 }, electionTimeoutMs, logger);
  const what = JSON.stringify(drawn);
  const failedMs = new Map<number, number>();
  const isOverdue = ({ id, silentMs }: TrackedMember): boolean => silentMs >= 3000 || failedMs.get(id)! >= 6000;
  let members = scripts.map(({ id, listed, zone }, i) =>
    record(id, { listed, zone, voter: i < voters, ...(id === joinerId && { joining: true }) }),
  );
  // Each failing voter may take six election timeouts, and flickering members add to that.
  for (let nowMs = 0; nowMs <= catchUpMs + 9000 * Math.floor(voters / 2); nowMs += tickMs) {
    members = scripts.map(({ id, kind, ms }, i) => ({
      ...members[i]!,
      ...(id === joinerId && nowMs < catchUpMs ? behind : behaviors[kind](nowMs, ms)),
    }));
    const failing = members.filter(isFailing);
    for (const { id } of failing) failedMs.set(id, (failedMs.get(id) ?? 0) + tickMs);
    const { write = [] } = nextEdit(members, { policy, electionTimeoutMs, joinTimeoutMs: 60_000 }, nowMs) ?? {};
    if (write.length === 0) continue;
    const changed = members.filter(({ id, voter }) => write.some((each) => each.id === id && each.voter !== voter));
    const demoted = changed.find(({ voter }) => voter);
    const promoted = scripts.find(({ id }) => changed.some((each) => each.id === id && !each.voter));
    const inZone = (zone?: string): number => members.filter((each) => each.voter && each.zone === zone).length;
    const spreads = inZone(promoted?.zone) + 1 < inZone(demoted?.zone) && failing.every((each) => each === demoted);
    if (demoted !== undefined && !spreads) {
      expect(failing.filter(isOverdue), `the wrong voter lost its vote: ${what}`).toContain(demoted);
      const longestMs = Math.max(...failing.map(({ silentMs }) => (silentMs >= 3000 ? silentMs : 0)));
      expect(demoted.silentMs >= longestMs, `a voter that is silent for longer kept its vote: ${what}`).toBe(true);
      expect(promoted!.id === joinerId || promoted!.kind !== 'flickering', `a bad spare votes: ${what}`).toBe(true);
    }
    expect(demoted?.listed, what).not.toBe(true);
    members = members.map((member) => ({ ...member, ...write.find(({ id }) => id === member.id) }));
    expect(members.filter(({ voter }) => voter).length, what).toBe(voters);
    const joiner = members.at(-1)!;
    if (joiner.voter) return 'voter';
    if (joiner.joining === true) continue;
    expect(members.filter(isFailing), `ready as a spare beside a failing voter: ${what}`).toEqual([]);
    return 'learner';
  }
  return expect.unreachable(`the join did not end: ${what}`);
}

test('in random scenarios, a join ends in time, and as a learner only if no replaceable voter is failing', () => {
  const roles = Array.from({ length: 500 }, (_, seed) => join(draw(seed)));
  expect(new Set(roles)).toEqual(new Set(['voter', 'learner']));
});

test.each([0, 1, 2])(
  'if voters take turns lagging, a joiner becomes a voter and no demoted voter is promoted again (spare learners: %i)',
  (spares) => {
    const policy = new Autopilot({ voters: 3, minVoters: 3, deadAfterMs: 60_000 }, electionTimeoutMs, logger);
    let members = Array.from({ length: 3 + spares }, (_, i) => record(i + 1, { voter: i < 3 }));
    members.push(record(joinerId, { joining: true }));
    const demoted: number[] = [];
    for (let nowMs = 0; nowMs <= 6000 * members.length && members.at(-1)!.joining === true; nowMs += tickMs) {
      const slow = members.filter(({ voter, leader }) => voter && !leader)[Math.floor(nowMs / 1000) % 2];
      members = members.map((member) => ({ ...member, caughtUp: member !== slow }));
      const { write = [] } = nextEdit(members, { policy, electionTimeoutMs, joinTimeoutMs: 60_000 }, nowMs) ?? {};
      for (const { id, voter } of write)
        if (voter) expect(demoted).not.toContain(id);
        else demoted.push(id);
      members = members.map((member) => ({ ...member, ...write.find(({ id }) => id === member.id) }));
    }
    expect(members.at(-1)).toMatchObject({ voter: true, joining: undefined });
  },
);

test.each([
  [2, { reason: 'zones', promote: [4], demote: [2] }],
  [3, undefined],
])(
  'autopilot swaps out voter 2 to spread the zones only if the other voters have caught up: voter %i lags',
  (slow, step) => {
    const policy = new Autopilot({ voters: 3, minVoters: 3, deadAfterMs: 60_000 }, electionTimeoutMs, logger);
    const members = ['a', 'a', 'b', 'c'].map((zone, i) =>
      record(i + 1, { zone, voter: i < 3, caughtUp: i + 1 !== slow }),
    );
    expect([0, 1000, 2000, 3000].map((nowMs) => policy.next(members, nowMs)).at(-1)).toEqual(step);
  },
);
