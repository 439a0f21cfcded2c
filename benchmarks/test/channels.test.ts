import { describe, expect, it } from 'vitest';
import { messageCases } from '../src/channels/cases.js';
import { channelTable, missedRequirements, rowsOf } from '../src/channels/channels-report.js';
import { answerMessages, startPublisher, type Bus } from '../src/channels/traffic.js';

/** Runs 64 messages over a bus in memory, which delivers message `n` of the publisher `copies(n)` times. */
async function runOnBus(name: string, copies: (n: number) => number): Promise<number> {
  const listeners: [string, (message: Buffer) => void][] = [];
  let fail!: (error: unknown) => void;
  const failure = new Promise<never>((_, reject) => (fail = reject));
  const bus: Bus = {
    subscribe: (channel, listener) => Promise.resolve(listeners.push([channel, listener])),
    publish(channel, message) {
      const copy = Buffer.from(message);
      for (let left = channel.startsWith('to/') ? copies(copy.readUInt32LE()) : 1; left > 0; left--)
        for (const [each, listener] of listeners)
          if (each === channel) Promise.resolve(copy).then(listener).catch(fail);
    },
  };
  await Promise.all([answerMessages(bus, 0), answerMessages(bus, 1)]);
  const run = await startPublisher(bus);
  return (await Promise.race([run(messageCases[name]!, { ms: 60_000, operations: 64 }), failure])).operations;
}

describe('the traffic of the channels suite', () => {
  it.each(Object.keys(messageCases))('completes %s', async (name) => {
    expect(await runOnBus(name, () => 1)).toBe(64);
  });

  it.each([
    [0, 'message 6 arrived instead of 5'],
    [2, 'message 5 arrived instead of 6'],
  ])('fails if a message arrives %i times', async (copies, error) => {
    await expect(runOnBus('one-way', (n) => (n === 5 ? copies : 1))).rejects.toThrow(error);
  });
});

describe('the report of the channels suite', () => {
  const rowsAt = (rates: Record<string, number>) => {
    const turnsAt = (operations: number) => Array.from({ length: 4 }, () => ({ operations, ms: 1_000 }));
    const round = new Map(Object.entries(rates).map(([name, rate]) => [name, { turns: turnsAt(rate) }]));
    return rowsOf('one-way', [round]);
  };

  it('compares with the faster setting of Redis', () => {
    const tableAt = (pipelined: number): string =>
      channelTable('rates', rowsAt({ redis: 100, 'redis-pipelined': pipelined, coterie: 300 }));
    expect(tableAt(200)).toMatch(/\nredis +200 pipelined\ncoterie +300 \(1\.50 ±0%\)$/);
    expect(tableAt(50)).toMatch(/\nredis +100\ncoterie +300 \(3\.00 ±0%\)$/);
  });

  it('names each ratio below its requirement', () => {
    expect(missedRequirements(rowsAt({ redis: 100, coterie: 150, 'coterie-worker': 60, 'coterie-tls': 1 }))).toEqual([
      'one-way, coterie: 1.50 times Redis, but 1.7 is required',
    ]);
  });
});
