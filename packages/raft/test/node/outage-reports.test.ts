import { describe, expect, it } from 'vitest';
import { OutageReports } from '../../src/node/outage-reports.js';
import { VirtualTime } from '../../src/testing/index.js';
import { confOf } from '../core/scripted-cluster.js';

/** How far a member's wall clock is ahead, and the length of the pauses that it has missed. Member 1 leads. */
type Member = { readonly aheadMs?: number; readonly missedMs?: number } | 'no anchor';

const trueMs = 60_000;

/** @returns by how much the agreed log time is too late */
function errorMs(members: readonly Member[], voters = members.map((_, at) => at + 1), outgoing: number[] = []): number {
  const reports = new OutageReports(new VirtualTime().process(() => false).clock);
  members.forEach((member, at) => {
    if (member === 'no anchor') return;
    const { aheadMs = 0, missedMs = 0 } = member;
    reports.record(at + 1, { logTimeMs: trueMs + aheadMs + missedMs, wallMs: 1e12 + aheadMs });
  });
  return reports.agreedMs(1, { ...confOf(voters), votersOutgoing: outgoing }) - trueMs;
}

describe('the log time after an outage', () => {
  const ahead = { aheadMs: 9000 };

  it('is too late only if the clocks of a majority are ahead', () => {
    const kinds: readonly Member[] = [{}, ahead, { aheadMs: -9000 }, { missedMs: 5000 }, 'no anchor'];
    const leaders = kinds.slice(0, 3);
    let clusters = leaders.map((leader) => [leader]);
    for (let size = 2; size <= 5; size++) {
      clusters = clusters.flatMap((members) => kinds.map((kind) => [...members, kind]));
      for (const members of clusters) {
        const majorityIsAhead = members[0] === ahead && 2 * members.filter((each) => each === ahead).length > size;
        expect(errorMs(members) > 0, JSON.stringify(members)).toBe(majorityIsAhead);
      }
    }
  });

  it('is exact if a majority has correct clocks, even if it has missed a pause', () => {
    expect(errorMs([ahead, { missedMs: 5000 }, {}])).toBe(0);
    expect(errorMs([{}, { aheadMs: -9000 }, 'no anchor', { missedMs: 5000 }, {}])).toBe(0);
  });

  it('is unknown without the anchors of the leader and of a majority', () => {
    expect(errorMs(['no anchor', {}, {}])).toBe(-Infinity);
    expect(errorMs([{}, {}, 'no anchor', 'no anchor'])).toBe(-Infinity);
  });

  it('needs both majorities of a joint configuration, and no learner', () => {
    expect(errorMs([ahead, ahead, {}, {}], [1, 2, 3], [1, 3, 4])).toBe(0);
    expect(errorMs([ahead, {}, {}, ahead, ahead], [1, 2, 3])).toBe(0);
  });
});
