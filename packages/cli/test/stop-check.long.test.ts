import type { Client } from '@coterie/client';
import { CoterieError } from '@coterie/errors';
import type { MemberInfo, PeerStatus } from '@coterie/peer';
import { expect, test, vi } from 'vitest';
import { whyNotStop } from '../src/stop-check.js';

const time = vi.hoisted(() => ({ nowMs: 0 }));
vi.mock('@coterie/system', async (original) => ({
  ...(await original<object>()),
  monotonicNow: () => time.nowMs,
  pause: async (ms: number) => void (time.nowMs += ms),
}));

/**
 * `stuck` has everything from before the command, and looks healthy, but stores nothing more: it crashed a moment ago,
 * is partitioned from the leader only, or has a failed disk.
 */
const conditions = ['up', 'stuck', 'lagging', 'down'] as const;
type Condition = (typeof conditions)[number];

interface State {
  /** Of the voters v0, v1 and so on. v0 leads at first. A learner and a standby are always up. */
  readonly voters: readonly Condition[];
  /** The last one has only a report from before the command. */
  readonly asked: 'leader' | 'follower' | 'follower without a report';
  /** Under load, even a follower that is up always lacks the newest entries. */
  readonly load: boolean;
  /** After this many probes, a joint configuration also lists the outgoing voter `old`, until the next commit. */
  readonly joint: number | 'after a failed handover' | undefined;
}

/** An election timeout and a tick. By then a leader has noticed its hung disk, or has left a joint configuration. */
const noticedMs = 1_100;

/** The followers are interchangeable, so their order does not matter. */
function combinations(length: number, from: readonly Condition[] = conditions): Condition[][] {
  if (length === 0) return [[]];
  return from.flatMap((first, at) => combinations(length - 1, from.slice(at)).map((rest) => [first, ...rest]));
}

function hasMajority(voters: readonly Condition[], without?: string): boolean {
  return 2 * voters.filter((each, at) => each === 'up' && `v${at}` !== without).length > voters.length;
}

function clientOf({ voters, asked, load, joint }: State): Client {
  const startIndex = 5000;
  let commitIndex = startIndex;
  let probes = 0;
  let firstProbeMs = Infinity;
  const isNoticed = (): boolean => time.nowMs >= firstProbeMs + noticedMs;
  const leader = (): string => `v${isNoticed() ? voters.indexOf('up') : 0}`;
  const isJoint = (): boolean => (typeof joint === 'string' ? !isNoticed() : joint === probes);
  const memberOf = (name: string, condition: Condition, voter: boolean): MemberInfo => {
    const matchIndex = { up: commitIndex - (load ? 15 : 0), stuck: startIndex, lagging: 100, down: 4990 }[condition];
    const lag = Math.max(0, (asked.startsWith('follower ') ? startIndex : commitIndex) - matchIndex);
    const member = { name, url: '', voter, healthy: condition !== 'down' };
    if (name === leader()) return { ...member, role: 'leader', lag: 0 };
    return { ...member, role: voter ? 'voter' : 'learner', lag, ...(asked === 'leader' && { matchIndex }) };
  };
  const members = (): MemberInfo[] => [
    ...voters.map((condition, at) => memberOf(`v${at}`, condition, true)),
    ...['learner', 'standby', 'old'].map((name) => memberOf(name, 'up', name === 'old' && isJoint())),
  ];
  let listed = members();
  const list = async (): Promise<MemberInfo[]> => {
    if (asked === 'follower without a report') time.nowMs += 500;
    return (listed = members());
  };
  const status = async (): Promise<object> => {
    if (load) commitIndex += 10;
    return { name: asked, leader: leader(), term: 1, commitIndex, members: listed };
  };
  const attachLease = async (): Promise<never> => {
    if (!hasMajority(voters)) throw new CoterieError('ERR_NO_LEADER', { message: 'no leader' });
    commitIndex++;
    if (probes++ === 0) firstProbeMs = time.nowMs;
    throw new CoterieError('ERR_LEASE_NOT_FOUND', { message: 'no such lease' });
  };
  return { members: { list }, status, attachLease } as unknown as Client;
}

const noReports = async (): Promise<PeerStatus[]> => [];

function oracle({ voters, asked }: State, name: string): string {
  if (!hasMajority(voters)) return 'ERR_NO_LEADER';
  if (name === 'unknown') return 'ERR_INVALID_ARGUMENT';
  const provable = !asked.startsWith('follower ') || voters.length === 1;
  return provable && hasMajority(voters, name) ? 'yes' : 'no';
}

function* statesOf(size: number): Iterable<State> {
  for (const followers of combinations(size - 1))
    for (const asked of ['leader', 'follower', 'follower without a report'] as const)
      for (const load of [false, true]) {
        for (const joint of [undefined, 0, 1, 'after a failed handover'] as const)
          yield { voters: ['up', ...followers], asked, load, joint };
        yield { voters: ['stuck', ...followers], asked, load, joint: undefined };
      }
}

test.each([1, 2, 3, 4, 5])(
  'every state of %i voters gets the answer of the oracle',
  { timeout: 240_000 },
  async (size) => {
    const wrong: object[] = [];
    for (const state of statesOf(size))
      for (const name of [...state.voters.map((_, at) => `v${at}`), 'learner', 'unknown']) {
        const answer = await whyNotStop(clientOf(state), name, noReports).then(
          (reason) => (reason === undefined ? 'yes' : 'no'),
          (error: unknown) => (error as CoterieError).code,
        );
        if (answer !== oracle(state, name)) wrong.push({ ...state, name, answer });
      }
    expect(wrong.slice(0, 3)).toEqual([]);
  },
);

const calm = { asked: 'leader', load: false, joint: undefined } as const;

function subsets<T>(all: readonly T[]): T[][] {
  return all.reduce<T[][]>((found, each) => found.flatMap((subset) => [subset, [...subset, each]]), [[]]);
}

function orders(all: readonly string[]): string[][] {
  if (all.length === 0) return [[]];
  return all.flatMap((first) => orders(all.filter((each) => each !== first)).map((rest) => [first, ...rest]));
}

/** Which ends of a broken link report it. The command may not reach a voter, and a fault may have one direction. */
const reporters = {
  both: () => true,
  lower: (from: string, to: string) => from < to,
  higher: (from: string, to: string) => from > to,
};

test.each([3, 4, 5])(
  'with any broken links among %i voters, the answer matches an election model',
  async (size) => {
    const names = Array.from({ length: size }, (_, at) => `v${at}`);
    const followers = names.slice(1);
    const links = followers.flatMap((from, at) => followers.slice(at + 1).map((to) => from + to));
    for (const broken of subsets(links))
      for (const last of ['up', 'stuck'] as const)
        for (const [ends, reports] of Object.entries(reporters)) {
          const voters = names.map((_, at) => (at === size - 1 ? last : 'up'));
          const linked = (from: string, to: string): boolean => !broken.includes([from, to].sort().join(''));
          const statuses = followers.map((from) => ({
            name: from,
            members: names.map((name) => ({ name, healthy: linked(from, name) || !reports(from, name) })),
          }));
          // In any order of the logs' lengths, a candidate needs a majority of linked voters with shorter logs.
          const elects = orders(followers.filter((_, at) => voters[at + 1] === 'up')).every((order) =>
            order.some(
              (candidate, at) => 2 * order.slice(at).filter((voter) => linked(candidate, voter)).length > size,
            ),
          );
          for (const name of ['v0', 'v1', 'learner']) {
            const reason = await whyNotStop(clientOf({ ...calm, voters }), name, async () => statuses as never);
            const expected = name === 'v0' ? elects : hasMajority(voters, name);
            expect(reason === undefined, JSON.stringify({ broken, last, ends, name, reason })).toBe(expected);
          }
        }
  },
  240_000,
);

test('a refusal names each voter that does not count', async () => {
  expect(await whyNotStop(clientOf({ ...calm, voters: ['up', 'up', 'up', 'lagging', 'down'] }), 'v1', noReports)).toBe(
    "2 of 5 voters would remain, and a quorum is 3; 'v3' has not caught up; 'v4' does not respond",
  );
});

test.each(['name', 'term', 'leader'])('views with different values of %s are never combined', async (field) => {
  const client = clientOf({ ...calm, voters: ['up', 'up', 'up'] });
  const status = client.status.bind(client);
  let changes = 0;
  client.status = async () => ({ ...(await status()), [field]: changes++ });
  await expect(whyNotStop(client, 'v1', noReports)).rejects.toThrow('keep changing');
});
