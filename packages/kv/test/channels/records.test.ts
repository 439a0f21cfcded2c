import fc from 'fast-check';
import { expect, test } from 'vitest';
import { FlightWindow, windowBytesMax } from '../../src/channels/flight-window.js';
import { InterestTable } from '../../src/channels/interest-table.js';
import { RecordQueue } from '../../src/channels/record-queue.js';
import { RecordReader } from '../../src/channels/record-reader.js';
import { ChannelRecord, recordKinds } from '../../src/channels/records.js';

const name = fc.oneof(
  fc.constant('n'.repeat(4096)),
  fc.string({ minLength: 1, unit: fc.constantFrom('a', '\0', 'ÿ') }),
);
const size = fc.oneof(fc.nat(40), fc.integer({ min: 4090, max: 4100 }), fc.nat(70_000));
const step = fc.oneof(
  { weight: 5, arbitrary: fc.record({ name, size }) },
  { weight: 5, arbitrary: fc.record({ take: fc.oneof(fc.nat(20), fc.nat(100_000)) }) },
  { weight: 1, arbitrary: fc.constant('discard' as const) },
);
const shown = ({ number, name, value }: ChannelRecord) => [number, name, Buffer.from(value).toString('latin1')];

test('records arrive whole and in order however the stream is cut, and a discard drops only whole ones', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      const [queue, reader] = [new RecordQueue(), new RecordReader()];
      const [sent, received]: ChannelRecord[][] = [[], []];
      let keptFrom = 0;
      for (const each of steps) {
        if (each === 'discard') {
          queue.discard();
          keptFrom = sent!.length;
        } else if ('take' in each) received!.push(...reader.read(...queue.takeParts(each.take)));
        else {
          sent!.push(new ChannelRecord(1, sent!.length, each.name, Buffer.alloc(each.size, `${sent!.length}.`)));
          queue.push(sent!.at(-1)!);
        }
      }
      received!.push(...reader.read(queue.take(Infinity)));
      const numbers = new Set(received!.map(({ number }) => number));
      const expected = sent!.filter(({ number }) => number >= keptFrom || numbers.has(number));
      expect(received!.map(shown)).toEqual(expected.map(shown));
      expect([queue.bytes, reader.partialBytes]).toEqual([0, 0]);
    }),
  );
});

test('a queue does not retain the frame behind a small part of it', () => {
  const frame = Buffer.alloc(256 << 10, 1);
  const queue = new RecordQueue();
  for (const length of [100, 5_000]) queue.push(new ChannelRecord(1, 0, 'c', frame.subarray(0, length)));
  frame.fill(2);
  expect(new RecordReader().read(queue.take(Infinity)).map(({ value }) => value.at(-1))).toEqual([1, 1]);
});

test('a table finds the same owners as a search of all interests', () => {
  const text = fc.string({ maxLength: 3, unit: fc.constantFrom('a', 'b') });
  const change = fc.record({
    add: fc.boolean(),
    kind: fc.constantFrom(recordKinds.name, recordKinds.prefix),
    name: text,
    owner: fc.nat(2),
  });
  fc.assert(
    fc.property(fc.array(change, { maxLength: 60, size: 'max' }), text, (changes, channel) => {
      const table = new InterestTable<number>();
      const model = new Map<string, (typeof changes)[number]>();
      for (const each of changes) {
        table[each.add ? 'add' : 'delete'](each, each.owner);
        model.set(`${each.kind} ${each.name} ${each.owner}`, each);
      }
      const matching = [...model.values()].filter(
        ({ add, kind, name }) => add && (kind === recordKinds.name ? name === channel : channel.startsWith(name)),
      );
      expect(new Set(table.match(channel))).toEqual(new Set(matching.map(({ owner }) => owner)));
    }),
  );
});

/** Keeps a window full over a link with a queue. Returns the last second's rate, and its longest wait in that queue. */
function saturate(window: FlightWindow, clock: { now: number }, bytesPerMs: number, roundTripMs: number) {
  const acks: { atMs: number; offset: number }[] = [];
  const endMs = clock.now + 20_000;
  const last = { bytes: 0, waitMs: 0 };
  for (let freeMs = clock.now; clock.now < endMs || acks.length > 0;) {
    while (clock.now < endMs && window.freeBytes > 0) {
      const bytes = window.pieceBytes;
      window.add(bytes, clock.now);
      freeMs = Math.max(freeMs, clock.now) + bytes / bytesPerMs;
      acks.push({ atMs: freeMs + roundTripMs, offset: window.sentBytes });
      if (clock.now < endMs - 1_000) continue;
      last.bytes += bytes;
      last.waitMs = Math.max(last.waitMs, freeMs - clock.now);
    }
    const { atMs, offset } = acks.shift()!;
    window.acknowledge(offset, (clock.now = atMs));
  }
  return { bytesPerMs: last.bytes / 1_000, waitMs: last.waitMs };
}

test('a window fills a link without queueing much, also after the link has changed', () => {
  const [window, clock] = [new FlightWindow(), { now: 0 }];
  for (const [rate, roundTripMs] of [
    [250, 10],
    [12_500, 1],
    [2_500, 150],
    [250, 10],
    [125_000, 1],
  ] as const) {
    const { bytesPerMs, waitMs } = saturate(window, clock, rate, roundTripMs);
    expect(bytesPerMs, `${rate} bytes per ms`).toBeGreaterThan(0.7 * Math.min(rate, windowBytesMax / roundTripMs));
    expect(waitMs, `${rate} bytes per ms`).toBeLessThan(130);
  }
});
