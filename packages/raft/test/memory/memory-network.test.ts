import { describe, expect, it } from 'vitest';
import type { Message } from '../../src/core/messages.js';
import { MemoryNetwork } from '../../src/index.js';
import type { SnapshotSink } from '../../src/ports/snapshot-store.js';
import type { TransportHandler } from '../../src/ports/transport.js';
import type { VirtualTime } from '../../src/testing/virtual-time.js';
import { NetworkEnd, pair } from './network-ends.js';

/** With promises in between, as in a snapshot transfer. */
async function drain(time: VirtualTime): Promise<void> {
  for (let idle = 0; idle < 20; idle++) {
    time.run();
    await new Promise(setImmediate);
  }
}

const ascending = (values: readonly number[]): boolean =>
  values.every((value, i) => i === 0 || value > (values[i - 1] ?? 0));

describe('a memory network', () => {
  it('delivers a message asynchronously, never during the call to send', () => {
    const { time, a, b } = pair();
    a.beat(b, 1);
    expect(b.heard).toEqual([]);
    time.run();
    expect(b.heard).toEqual([1]);
  });

  it('keeps the order within a connection despite random latencies', () => {
    const { time, network, a, b } = pair({ minLatencyMs: 1, maxLatencyMs: 50 });
    for (let i = 1; i <= 200; i++) a.beat(b, i);
    time.run();
    expect(b.heard).toEqual(Array.from({ length: 200 }, (_, i) => i + 1));
    expect([time.now <= 50, network.counters.overtaken, network.counters.delivered]).toEqual([true, 0, 200]);
  });

  it('reorders messages across reconnects, but loses none', () => {
    const { time, network, a, b } = pair({ maxLatencyMs: 50, reconnect: 0.2 });
    for (let i = 1; i <= 200; i++) a.beat(b, i);
    time.run();
    expect(ascending(b.heard)).toBe(false);
    expect([...b.heard].sort((x, y) => x - y)).toEqual(Array.from({ length: 200 }, (_, i) => i + 1));
    expect(network.counters.reconnects).toBeGreaterThan(10);
    expect(network.counters.overtaken).toBeGreaterThan(10);
  });

  it('drops messages at the configured loss rate, and counts each as delivered or lost', () => {
    const { time, network, a, b } = pair({ loss: 0.3 });
    const messages = Array.from({ length: 10 }, () => beatOf(a, b));
    for (let i = 0; i < 100; i++) a.transport.send(2, messages);
    for (let i = 0; i < 100; i++) a.transport.sendBytes(2, Uint8Array.of(i));
    time.run();
    const { sent, delivered, lost } = network.counters;
    expect([sent, delivered + lost]).toEqual([1100, 1100]);
    expect(lost).toBeGreaterThan(250);
    expect(lost).toBeLessThan(410);
    expect(b.heard.length + b.bytes.length).toBe(delivered);
  });

  it('delivers frames twice with the duplicate fault, sometimes after newer ones', () => {
    const { time, network, a, b } = pair({ duplicate: 0.5, maxLatencyMs: 20 });
    for (let i = 1; i <= 100; i++) a.beat(b, i);
    time.run();
    expect(network.counters.duplicated).toBeGreaterThan(30);
    expect(b.heard.length).toBe(100 + network.counters.duplicated);
    expect(new Set(b.heard).size).toBe(100);
    expect(network.counters.overtaken).toBeGreaterThan(10);
  });

  it('silently drops messages in the direction that is cut, including those in flight', () => {
    const { time, network, a, b } = pair({ minLatencyMs: 5, maxLatencyMs: 5 });
    a.beat(b, 1);
    network.cut(1, 2);
    a.beat(b, 2);
    b.beat(a, 3);
    time.run();
    expect([a.heard, b.heard, a.unreachable, network.counters.cut]).toEqual([[3], [], [], 2]);
    network.heal(1, 2);
    a.beat(b, 4);
    time.run();
    expect(b.heard).toEqual([4]);
  });

  it('delivers only within each group during a partition, and to all members after heal', () => {
    const { time, network, a, b } = pair();
    a.list(2, 3);
    b.list(1, 3);
    const c = new NetworkEnd(network, 3, [1, 2]);
    const everybody = (context: number): void => {
      for (const from of [a, b, c]) for (const to of [a, b, c]) if (from !== to) from.beat(to, context);
      time.run();
    };
    network.partition([1], [2, 3]);
    everybody(1);
    expect([a.heard, b.heard, c.heard]).toEqual([[], [1], [1]]);
    network.heal();
    everybody(2);
    expect([a.heard, b.heard, c.heard]).toEqual([
      [2, 2],
      [1, 2, 2],
      [1, 2, 2],
    ]);
  });

  it('reports a closed member as lost and then refused, and as refused on later sends', () => {
    const { time, a, b } = pair();
    a.beat(b, 1);
    void b.transport.close();
    time.run();
    expect([a.unreachable, b.heard]).toEqual([
      [
        [2, 'lost'],
        [2, 'refused'],
      ],
      [],
    ]);
    a.beat(b, 2);
    a.beat(b, 3);
    time.run();
    expect(a.unreachable.slice(2)).toEqual([[2, 'refused']]);
  });

  it('does not deliver to a restarted member the messages sent before its restart', () => {
    const { time, network, a, b } = pair({ minLatencyMs: 5, maxLatencyMs: 5 });
    a.beat(b, 1);
    void b.transport.close();
    const successor = new NetworkEnd(network, 2, [1]);
    a.beat(successor, 2);
    time.run();
    expect([b.heard, successor.heard]).toEqual([[], [2]]);
  });

  it('refuses a duplicate id, a member of another cluster and an unlisted sender', async () => {
    const { time, network, a, b } = pair();
    const impostor = network.transport();
    const self = { id: 2, name: 'x', address: '' };
    const handler = { self, clusterId: 'c' } as TransportHandler;
    await expect(impostor.start(handler)).rejects.toMatchObject({ code: 'ERR_LISTEN' });
    const foreign = new NetworkEnd(network, 3, [1], 'other');
    a.list(b.id, foreign.id);
    foreign.beat(a, 1);
    a.beat(foreign, 2);
    new NetworkEnd(network, 4, [2]).beat(b, 3);
    time.run();
    expect([a.heard, b.heard, foreign.heard]).toEqual([[], [], []]);
    expect(network.counters.refused).toBe(3);
  });

  it('drops frames beyond maxFrames in flight, and reports an overflow', () => {
    const { time, network, a, b } = pair({}, 1, { maxFrames: 10 });
    for (let i = 1; i <= 15; i++) a.beat(b, i);
    time.run();
    expect([b.heard.length, network.counters.overflow, a.unreachable]).toEqual([10, 5, [[2, 'overflow']]]);
    a.beat(b, 16);
    time.run();
    expect(b.heard.at(-1)).toBe(16);
  });

  it('copies message bytes, so that sender, receiver and duplicate deliveries share no buffer', () => {
    const { time, a, b } = pair({ duplicate: 1 });
    // A Buffer, whose slice would be a view.
    const data = Buffer.of(1, 2, 3);
    const bytes = Buffer.of(7);
    const head = { group: 0, from: 1, to: 2, term: 1 };
    a.transport.send(2, [{ ...head, type: 'propose', entries: [{ term: 0, index: 0, kind: 'normal', data }] }]);
    a.transport.sendBytes(2, bytes);
    data[0] = 99;
    time.run();
    const entries = b.messages.map((message) => (message.type === 'propose' ? message.entries[0]?.data : undefined));
    expect(entries).toEqual([Uint8Array.of(1, 2, 3), Uint8Array.of(1, 2, 3)]);
    const [first, second] = entries;
    if (first !== undefined) first[1] = 99;
    expect(second).toEqual(Uint8Array.of(1, 2, 3));
    expect(b.bytes[0]?.buffer).not.toBe(bytes.buffer);
  });

  it('produces the same deliveries and faults for the same seed, and different ones for another', () => {
    const story = (seed: number): unknown => {
      const faults = { maxLatencyMs: 30, loss: 0.1, duplicate: 0.1, reconnect: 0.1 };
      const { time, network, a, b } = pair(faults, seed);
      for (let i = 1; i <= 100; i++) {
        a.beat(b, i);
        b.beat(a, i);
      }
      time.run();
      return { a: a.heard, b: b.heard, counters: network.counters, now: time.now };
    };
    expect(story(5)).toEqual(story(5));
    expect(story(5)).not.toEqual(story(6));
  });

  it('rejects invalid fault settings', () => {
    const network = new MemoryNetwork();
    for (const faults of [
      { loss: 1.1 },
      { duplicate: -1 },
      { reconnect: Number.NaN },
      { minLatencyMs: 5 },
      { minLatencyMs: -1 },
    ]) {
      expect(() => network.setFaults(faults)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }));
    }
    expect(network.faults).toEqual(new MemoryNetwork().faults);
  });
});

describe('snapshots on a memory network', () => {
  const meta = {
    index: 1,
    term: 1,
    size: 300_000,
    conf: { voters: [1, 2], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  };
  const source = {
    size: meta.size,
    read: async (_at: number, n: number) => new Uint8Array(n),
    close: async () => undefined,
  };
  const signal = (): AbortSignal => new AbortController().signal;
  const gathering = () => {
    const log: string[] = [];
    let size = 0;
    const sink: SnapshotSink = {
      offset: 0,
      write: async (chunk) => void (size += chunk.length),
      commit: async () => void log.push(`commit ${size}`),
      abort: async () => void log.push('abort'),
    };
    return { sink, log };
  };

  it('fail for the sender if the receiver closes while its write of a chunk hangs', async () => {
    const { time, a, b } = pair({ minLatencyMs: 1, maxLatencyMs: 1 });
    const { sink } = gathering();
    b.sink = () => ({ ...sink, write: () => new Promise(() => undefined) });
    const transfer = a.transport.sendSnapshot(2, meta, source, { signal: signal() });
    await drain(time);
    await b.transport.close();
    await drain(time);
    expect(await transfer).toBe('failed');
  });

  it('fail and abort the receiver’s sink if the sender closes while its read of a chunk hangs', async () => {
    const { time, a, b } = pair({ minLatencyMs: 1, maxLatencyMs: 1 });
    const { sink, log } = gathering();
    b.sink = () => sink;
    const stuck = { ...source, read: () => new Promise<Uint8Array>(() => undefined) };
    const transfer = a.transport.sendSnapshot(2, meta, stuck, { signal: signal() });
    await drain(time);
    await a.transport.close();
    await drain(time);
    expect([await transfer, log]).toEqual(['failed', ['abort']]);
  });

  it('arrive complete despite message loss and latency', async () => {
    const { time, network, a, b } = pair({ loss: 0.5, minLatencyMs: 1, maxLatencyMs: 9 });
    const { sink, log } = gathering();
    b.sink = () => sink;
    const transfer = a.transport.sendSnapshot(2, meta, source, { signal: signal() });
    await drain(time);
    expect([await transfer, log, network.counters.snapshots]).toEqual(['ok', ['commit 300000'], 1]);
  });

  it.each<[string, (network: MemoryNetwork, a: NetworkEnd, b: NetworkEnd) => void]>([
    ['the link to the receiver is cut', (network) => network.cut(1, 2)],
    ['the link back to the sender is cut', (network) => network.cut(2, 1)],
    ['the sender removes the receiver from its peers', (_, a) => a.transport.setPeers([])],
    ['the receiver closes', (_, __, b) => void b.transport.close()],
    ['the sender closes', (_, a) => void a.transport.close()],
  ])('fail and abort the receiver’s sink if, during the transfer, %s', async (_, interfere) => {
    const { time, network, a, b } = pair({ minLatencyMs: 1, maxLatencyMs: 1 });
    const { sink, log } = gathering();
    let writes = 0;
    let aborted = false;
    b.sink = (gone) => {
      gone.addEventListener('abort', () => (aborted = true));
      return {
        ...sink,
        write: async () => {
          if (++writes === 2) interfere(network, a, b);
        },
      };
    };
    const transfer = a.transport.sendSnapshot(2, meta, source, { signal: signal() });
    await drain(time);
    expect([await transfer, log, writes, aborted]).toEqual(['failed', ['abort'], 2, true]);
  });

  it('fail if another transfer to the same member is in progress', async () => {
    const { time, a, b } = pair();
    b.sink = () => gathering().sink;
    const first = a.transport.sendSnapshot(2, meta, source, { signal: signal() });
    const second = a.transport.sendSnapshot(2, meta, source, { signal: signal() });
    await drain(time);
    expect([await first, await second]).toEqual(['ok', 'failed']);
  });
});

function beatOf(from: NetworkEnd, to: NetworkEnd): Message {
  return { type: 'heartbeat', group: 0, from: from.id, to: to.id, term: 1, commit: 0, context: 0 };
}
