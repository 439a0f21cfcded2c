import { describe, expect, it } from 'vitest';
import type { MemoryNetworkOptions, NetworkFaults } from '../../src/index.js';
import { NetworkEnd, pair } from './network-ends.js';

function world(faults: Partial<NetworkFaults> = {}, options: MemoryNetworkOptions = {}) {
  const { time, ...rest } = pair(faults, 3, options);
  const run = (ms: number): void => {
    const until = time.now + ms;
    while (time.step(until));
  };
  return { ...rest, time, run };
}

describe('faults of a memory network', () => {
  it('a clogged link holds the messages of one direction, and delivers them in order when unclogged', () => {
    const { network, run, a, b } = world({ minLatencyMs: 1, maxLatencyMs: 1 });
    network.clog(1, 2);
    for (const text of [1, 2, 3]) a.beat(b, text);
    b.beat(a, 9);
    run(1000);
    expect([a.heard, b.heard]).toEqual([[9], []]);
    network.unclog(1, 2);
    a.beat(b, 4);
    run(1000);
    expect(b.heard).toEqual([1, 2, 3, 4]);
    expect(network.counters.clogged).toBe(3);
  });

  it('a clogged link drops frames beyond maxFrames, and reports an overflow', () => {
    const { network, run, a, b } = world({}, { maxFrames: 2 });
    network.clog(1, 2);
    for (const text of [1, 2, 3]) a.beat(b, text);
    run(10);
    network.unclog();
    run(10);
    expect(b.heard).toEqual([1, 2]);
    expect(a.unreachable).toEqual([[2, 'overflow']]);
  });

  it('a connection reset loses the messages in flight, notifies both ends, and lets new messages through', () => {
    const { network, run, a, b } = world({ minLatencyMs: 5, maxLatencyMs: 5 }, { maxFrames: 2 });
    a.beat(b, 1);
    a.beat(b, 2);
    network.reset(1, 2);
    a.beat(b, 3);
    run(100);
    expect(b.heard).toEqual([3]);
    expect([...a.unreachable, ...b.unreachable].map(([, reason]) => reason)).toEqual(['lost', 'lost']);
    expect(network.counters.reset).toBe(2);
  });

  it('a delayed duplicate reaches the restarted process with the same id', async () => {
    const { network, run, a, b } = world({ stale: 1, staleMs: 1000 });
    a.beat(b, 1);
    run(0);
    expect(b.heard).toEqual([1]);
    await b.transport.close();
    const successor = new NetworkEnd(network, 2, [1]);
    run(1000);
    expect(successor.heard).toEqual([1]);
    expect(network.counters.stale).toBe(1);
  });

  it('delayed duplicates are dropped once the stale fault is turned off', async () => {
    const { network, run, a, b } = world({ stale: 1, staleMs: 1000 });
    a.beat(b, 1);
    run(0);
    network.setFaults({ stale: 0 });
    run(1000);
    expect(b.heard).toEqual([1]);
    expect(network.counters.stale).toBe(0);
  });

  it('meanExtraMs adds exponentially distributed latency, and the tail fault multiplies latency by 20', () => {
    const { time, run, a, b } = world({ meanExtraMs: 10, reconnect: 1 });
    for (let i = 0; i < 1000; i++) a.beat(b, 1);
    run(10);
    // A share of 1 - 1/e arrives within the mean. The bounds are wide for a thousand samples.
    expect(b.heard.length).toBeGreaterThan(550);
    expect(b.heard.length).toBeLessThan(720);
    const slow = world({ minLatencyMs: 1, maxLatencyMs: 1, tail: 1 });
    slow.a.beat(slow.b, 1);
    slow.run(19);
    expect(slow.b.heard).toEqual([]);
    slow.run(1);
    expect(slow.b.heard).toEqual([1]);
    expect(time.now).toBe(10);
  });
});
