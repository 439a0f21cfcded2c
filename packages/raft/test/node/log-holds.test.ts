import { describe, expect, it } from 'vitest';
import { defaultNodeOptions } from '../../src/node/options.js';
import { RaftCore, type Clock, type NodeOptions } from '../../src/index.js';
import { LogRelease } from '../../src/node/log-release.js';
import { SnapshotHolds } from '../../src/node/snapshot-holds.js';
import { confOf, initOf } from '../core/scripted-cluster.js';

const passMs = 1000;

/** A leader of three with 100 applied entries of 10 bytes; members 2 and 3 answer as the test says. */
class Leader {
  readonly core: RaftCore;
  readonly released: number[] = [];
  readonly holds: SnapshotHolds;
  readonly release: LogRelease;
  now = 0;

  constructor(options: Partial<NodeOptions> = {}, learners: number[] = []) {
    const core = (this.core = new RaftCore(initOf(1, { ...confOf([1, 2, 3]), learners })));
    core.campaign();
    for (const type of ['preVoteResponse', 'voteResponse'] as const) {
      this.turn();
      core.step({ type, group: 0, from: 2, to: 1, term: 1, reject: false });
    }
    for (let i = 0; i < 99; i++) core.propose([new Uint8Array(10)]);
    this.turn();
    this.answers(2, 100);
    const clock: Clock = { now: () => this.now, setInterval: () => 0, clearInterval: () => undefined };
    const storage = {
      load: () => undefined as never,
      append: () => undefined,
      release: ({ index }: { readonly index: number }) => void this.released.push(index),
      syncCount: 0,
      close: () => Promise.resolve(),
    };
    const small = { trailingEntries: 0, trailingBytes: 0, heldLogBytes: 1 << 20 };
    const all = { ...defaultNodeOptions, ...small, snapshotTransferMs: passMs, ...options };
    this.holds = new SnapshotHolds(core, clock, all, () => undefined);
    this.release = new LogRelease(core, storage, this.holds, all, { index: 0, term: 0 });
  }

  turn(): void {
    while (this.core.hasReady()) {
      const { append, committed } = this.core.ready();
      if (append !== undefined) this.core.appendDurable(append.seq);
      const last = committed.at(-1);
      if (last !== undefined) this.core.applied(last.index);
    }
  }

  answers(from: number, index: number): void {
    this.core.step({ type: 'appendResponse', group: 0, from, to: 1, term: 1, index, reject: false });
    this.turn();
  }

  checkpoints(...indexes: number[]): void {
    for (const index of indexes) this.release.checkpointed({ index, term: 1 });
  }
}

describe('log retention for a lagging member', () => {
  it('a leader keeps the entries that the member needs, and releases them as it catches up', () => {
    const leader = new Leader({ trailingEntries: 2, trailingBytes: 1 << 20 });
    leader.answers(3, 60);
    leader.checkpoints(90, 100);
    expect(leader.released).toEqual([60]);
    // As the member advances, the entries that it has acknowledged are released.
    leader.answers(3, 75);
    leader.release.sweep();
    leader.answers(3, 100);
    leader.release.sweep();
    expect(leader.released).toEqual([60, 75, 88]);
  });

  it('a leader keeps 20 times trailingEntries until it knows the member’s match index', () => {
    const leader = new Leader({ trailingEntries: 2, trailingBytes: 1 << 20 });
    leader.checkpoints(80, 90, 100);
    expect(leader.released).toEqual([40, 50]);
    leader.answers(3, 100);
    leader.release.sweep();
    expect(leader.released).toEqual([40, 50, 88]);
  });

  it('above heldLogBytes, a leader keeps only the entries that a snapshot in transit needs', () => {
    const leader = new Leader({ trailingEntries: 2, trailingBytes: 1 << 20, heldLogBytes: 400 });
    leader.holds.begun(3);
    leader.holds.opened(3, 70, 0);
    leader.checkpoints(90, 100);
    leader.release.sweep();
    expect(leader.released.at(-1)).toBe(70);
  });

  it('above heldLogBytes, a leader stops retaining entries only for the slowest member if that frees enough', () => {
    const leader = new Leader({ trailingEntries: 2, trailingBytes: 1 << 20, heldLogBytes: 400 }, [4]);
    leader.answers(3, 70);
    leader.checkpoints(90, 100);
    expect(leader.released.at(-1)).toBe(70);
  });

  it('a leader keeps no extra entries for a member that is too far behind to catch up from the log', () => {
    const leader = new Leader({ trailingEntries: 2, trailingBytes: 1 << 20 });
    leader.answers(3, 40);
    leader.checkpoints(90, 100);
    const bytes = new Leader({ trailingEntries: 50, trailingBytes: 20 });
    bytes.answers(3, 60);
    bytes.checkpoints(90, 100);
    expect([leader.released, bytes.released]).toEqual([[88], [88]]);
  });
});

describe('old log entries are released', () => {
  it('only up to the second-latest checkpoint', () => {
    const leader = new Leader();
    leader.checkpoints(40);
    expect(leader.released).toEqual([]);
    leader.checkpoints(60, 80);
    expect(leader.released).toEqual([40, 60]);
    expect(leader.core.firstIndex).toBe(61);
  });

  it('except for a tail that trailingEntries and trailingBytes limit', () => {
    const entries = new Leader({ trailingEntries: 15, trailingBytes: 1 << 20 });
    entries.answers(3, 100);
    entries.checkpoints(40, 60);
    expect(entries.released).toEqual([25]);
    const bytes = new Leader({ trailingEntries: 15, trailingBytes: 75 });
    bytes.answers(3, 100);
    bytes.checkpoints(40, 60);
    expect(bytes.released).toEqual([33]);
    const all = new Leader({ trailingEntries: 50, trailingBytes: 1 << 20 });
    all.checkpoints(40, 60);
    expect(all.released).toEqual([]);
  });
});

describe('a snapshot transfer retains the log', () => {
  it('entirely while the snapshot is being opened, and then from the snapshot’s index on', () => {
    const leader = new Leader();
    leader.holds.begun(3);
    leader.checkpoints(40, 60);
    expect(leader.released).toEqual([]);
    leader.holds.opened(3, 30, 0);
    leader.release.sweep();
    expect(leader.released).toEqual([30]);
  });

  it('after the transfer ends, until the member has acknowledged the entries to be released', () => {
    const leader = new Leader();
    leader.holds.begun(3);
    leader.holds.opened(3, 30, 0);
    leader.holds.ended(3, true);
    leader.checkpoints(40, 60);
    leader.answers(3, 30);
    leader.release.sweep();
    expect(leader.released.at(-1)).toBe(30);
    leader.answers(3, 35);
    leader.release.sweep();
    expect(leader.released.at(-1)).toBe(35);
    leader.answers(3, 100);
    leader.release.sweep();
    expect(leader.released.at(-1)).toBe(40);
    expect(leader.holds.limit(Infinity)).toBe(Infinity);
    const before = leader.released.length;
    leader.release.sweep();
    expect(leader.released).toHaveLength(before);
  });

  it.each([
    ['the transfer fails', (leader: Leader) => leader.holds.ended(3, false)],
    [
      'snapshotTransferMs has passed after the transfer',
      (leader: Leader) => {
        leader.holds.ended(3, true);
        leader.now = passMs + 1;
      },
    ],
    [
      'the receiving member is removed',
      (leader: Leader) =>
        void leader.core.applyConfChange({ transition: 'auto', steps: [{ op: 'remove', id: 3 }] }, 1000),
    ],
    ['the leader steps down', (leader: Leader) => leader.core.stepDown()],
  ])('only until %s', (_, end) => {
    const leader = new Leader();
    leader.holds.begun(3);
    leader.holds.opened(3, 30, 0);
    leader.checkpoints(40, 60);
    expect(leader.released).toEqual([30]);
    end(leader);
    leader.release.sweep();
    expect(leader.released).toEqual([30, 40]);
  });

  it('up to twice heldLogBytes plus the size of the snapshot', () => {
    const leader = new Leader({ heldLogBytes: 100 });
    leader.holds.begun(3);
    leader.holds.opened(3, 30, 100);
    leader.checkpoints(60, 61);
    expect(leader.released.at(-1)).toBe(30);
    leader.checkpoints(62);
    expect(leader.released.at(-1)).toBe(61);
    expect(leader.holds.limit(Infinity)).toBe(Infinity);
  });
});
