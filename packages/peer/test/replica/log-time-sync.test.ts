import type { RaftNode, ReadWaiter } from '@coterie/raft';
import { describe, expect, it } from 'vitest';
import { LogTimeSync } from '../../src/replica/log-time-sync.js';

const id = 1;

/** A follower that has had an earlier leader, and has seen no timestamp from the current one. */
function follower() {
  const reads: ReadWaiter[] = [];
  const did: string[] = [];
  const node = {
    leader: 2,
    logTimeAhead: true,
    logTimeBehind: false,
    logTimeSure: true,
    read: (waiter: ReadWaiter) => void reads.push(waiter),
    claimLogTime: () => void did.push('claim'),
    giveInLogTime: () => void did.push('give in'),
    transferLeadership: (to: number) => did.push(`lead ${to}`) > 0,
  };
  const request = new LogTimeSync(node as unknown as RaftNode, id, { logTimeMs: () => 0 });
  const tick = (times: number): void => {
    for (let n = 0; n < times; n++) request.tick();
  };
  return { node, reads, did, tick };
}

describe("a follower whose log time is ahead of the leader's", () => {
  it('does not request leadership before it has caught up with the log', () => {
    const { node, reads, did, tick } = follower();
    tick(100);
    expect([did, reads.length]).toEqual([[], 1]);
    // All that the leader had committed is applied, its stamp too.
    node.logTimeAhead = false;
    reads[0]!.settle(undefined, 7);
    tick(100);
    expect([did, reads.length]).toEqual([[], 1]);
  });

  it('requests leadership if it is still ahead after catching up', () => {
    const { reads, did, tick } = follower();
    tick(100);
    reads[0]!.settle(undefined, 7);
    expect(did).toEqual(['claim', 'lead 1']);
  });

  it('gives up after five requests for leadership', () => {
    const { reads, did, tick } = follower();
    for (let n = 0; n < 6; n++) {
      tick(5);
      reads[n]!.settle(undefined, 7);
    }
    expect(did.filter((what) => what === 'lead 1')).toHaveLength(5);
    expect(did.at(-1)).toBe('give in');
  });
});
