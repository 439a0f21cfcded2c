import { expect, it, vi } from 'vitest';
import { LagLimit } from '../../src/node/lag-limit.js';
import { DriverWorld, type TestMember } from './driver-world.js';

const commandBytes = 64 * 1024;
/** In commands. */
const firstWindow = 4;

function cluster() {
  const world = new DriverWorld(3, 1, { core: { checkQuorum: false } });
  const leader = world.leader();
  world.run(1_000);
  /** Submits bulk commands. @returns how many reach any disk in that time */
  function write(length: number, ms: number): number {
    const before = longestLog();
    expect(leader.node.submit(Array.from({ length }, () => new Uint8Array(commandBytes)))).toEqual({ ok: true });
    world.run(ms);
    return longestLog() - before;
  }
  function longestLog(): number {
    const sizes = world.members.map(({ log }) => log.entries.reduce((sum, { data }) => sum + data.length, 0));
    return Math.round(Math.max(...sizes) / commandBytes);
  }
  return { world, leader, followers: world.members.filter((each) => each !== leader), write };
}

/** @returns a function that resumes them */
function pauseDisks(members: readonly TestMember[]): () => void {
  const waiting: (() => void)[] = [];
  const spies = members.map(({ log }) =>
    vi.spyOn(log, 'append').mockImplementation((batch, done) => void waiting.push(() => log.append(batch, done))),
  );
  return () => {
    for (const spy of spies) spy.mockRestore();
    for (const append of waiting) append();
  };
}

it.each(['its own disk', 'its quorum'])(
  'a leader appends only 256 KiB of queued writes while %s is stalled, and the rest afterwards',
  (slow) => {
    const { world, leader, followers, write } = cluster();
    const resume = pauseDisks(slow === 'its own disk' ? [leader] : followers);
    expect(write(20, 300)).toBe(firstWindow);
    resume();
    world.run(50);
    expect(leader.machine.commands.length).toBe(20);
  },
);

it('a re-elected leader resets its limit on uncommitted writes to the initial value', () => {
  const { world, leader, followers, write } = cluster();
  expect(write(20, 300)).toBe(20);
  for (const next of [followers[0]!, leader]) {
    world.leader().node.transferLeadership(next.id);
    world.run(1_000);
    expect(next.node.isLeader).toBe(true);
  }
  pauseDisks(followers);
  expect(write(20, 300)).toBe(firstWindow);
});

it('an entry written just before a slow sync ends does not inflate the limit on uncommitted writes', () => {
  const { world, followers, write } = cluster();
  write(1, 50);
  const resume = pauseDisks(followers);
  write(3, 2_500);
  write(1, 10);
  resume();
  world.run(50);
  pauseDisks(followers);
  // Four commands in 2.5 s are less than one in the allowed 500 ms.
  expect(write(20, 300)).toBe(firstWindow + 1);
});

it('a small write that takes one long tick to commit does not lower the entry size limit', () => {
  const core = { lastIndex: 0, commit: 0, durableIndex: Infinity };
  const limit = new LagLimit(core as never, 1_000);
  const entryBytesAfter = (bytes: number, ticks: number): number => {
    core.lastIndex++;
    limit.wrote(bytes);
    for (let n = 0; n < ticks; n++) limit.tick();
    core.commit++;
    limit.heard();
    return limit.entryBytes;
  };
  const wide = entryBytesAfter(1_000_000, 0);
  expect(entryBytesAfter(100, 1)).toBe(wide);
});
