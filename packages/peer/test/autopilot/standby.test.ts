// A member joins while voters fail in generated ways. Once it is ready, an operator takes the next machine down.
import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { Autopilot } from '../../src/autopilot/autopilot.js';
import type { TrackedMember } from '../../src/membership/member-states.js';
import { nextEdit } from '../../src/membership/next-edit.js';

const electionTimeoutMs = 1000;
const joinerId = 50;
const quiet = (): void => undefined;
const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };

const sound = { healthy: true, caughtUp: true, match: joinerId, silentMs: 0 };
const behind = { ...sound, caughtUp: false, match: joinerId - 1 };
const silent = (silentMs: number) => ({ ...behind, healthy: silentMs <= electionTimeoutMs / 2, silentMs });

/** What the leader sees of a voter, by the time since the admission and a drawn duration. */
const behaviors = {
  sound: () => sound,
  killed: (nowMs) => silent(nowMs),
  'killed later': (nowMs, ms) => (nowMs < ms ? sound : { ...silent(nowMs - ms), match: joinerId }),
  restarting: (nowMs, ms) => (nowMs < ms ? silent(nowMs) : sound),
  // Late messages of a killed voter look the same.
  'crash loop': (nowMs, ms) => silent(nowMs % ms),
  'hung disk': () => behind,
  'catching up': (nowMs, ms) => (nowMs < ms ? behind : sound),
  'receiving a snapshot': () => ({ ...behind, healthy: false, match: joinerId }),
} satisfies Record<string, (nowMs: number, ms: number) => typeof sound>;

function draw(seed: number) {
  const random = new SeededRandom(seed);
  const voters = random.pick([3, 5]);
  const faults = Array.from({ length: (voters - 1) / 2 }, () => ({
    kind: random.pick(Object.keys(behaviors) as (keyof typeof behaviors)[]),
    ms: 200 + random.nextInt(random.pick([3000, 12_000])),
    listed: random.nextInt(5) === 0,
  }));
  return { seed, voters, faults, spares: random.nextInt(3), catchUpMs: random.nextInt(random.pick([500, 12_000])) };
}

/** A listed voter keeps its vote, so a join must not wait for it. */
const isFailing = ({ voter, listed, healthy, match }: TrackedMember): boolean =>
  voter && listed !== true && (!healthy || match! < joinerId);

function record(id: number, fields: Partial<TrackedMember>): TrackedMember {
  const names = { name: `m${id}`, url: `ws://m${id}`, incarnation: 'x' };
  return { id, ...names, rev: 1, leader: id === 1, voter: false, lag: 0, stalledMs: 0, ...sound, ...fields };
}

function join(drawn: ReturnType<typeof draw>): 'voter' | 'learner' {
  const { voters, faults, spares, catchUpMs } = drawn;
  const policy = new Autopilot({ voters, minVoters: 3, deadAfterMs: 60_000 }, electionTimeoutMs, logger);
  const what = JSON.stringify(drawn);
  let members = Array.from({ length: voters + spares }, (_, i) => record(i + 1, { voter: i < voters }));
  members.push(record(joinerId, { joining: true }));
  for (let nowMs = 0; nowMs <= Math.max(catchUpMs, 6 * electionTimeoutMs) + 600; nowMs += 200) {
    members = members.map((member) => {
      if (member.id === joinerId) return { ...member, ...(nowMs < catchUpMs ? behind : sound) };
      const fault = faults[member.id - 2];
      return {
        ...member,
        ...(fault?.listed && { listed: true }),
        ...(fault && behaviors[fault.kind](nowMs, fault.ms)),
      };
    });
    const { write = [] } = nextEdit(members, { policy, electionTimeoutMs, joinTimeoutMs: 60_000 }, nowMs) ?? {};
    if (write.length === 0) continue;
    const failing = members.filter(isFailing);
    const demoted = members.find(({ id, voter }) => voter && write.some((each) => each.id === id && !each.voter));
    if (demoted !== undefined) {
      expect(failing, `a sound or listed voter lost its vote: ${what}`).toContain(demoted);
      expect(demoted.silentMs >= 3000 || nowMs >= 6000, `a voter lost its vote early: ${what}`).toBe(true);
      const longestMs = Math.max(...failing.map(({ silentMs }) => silentMs));
      expect(demoted.silentMs, `a voter that is silent for longer kept its vote: ${what}`).toBe(longestMs);
    }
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

test('a join ends in time, and as a spare only if every replaceable voter works', () => {
  const roles = Array.from({ length: 500 }, (_, seed) => join(draw(seed)));
  expect(new Set(roles)).toEqual(new Set(['voter', 'learner']));
});
