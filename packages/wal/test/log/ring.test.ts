import { MessageChannel } from 'node:worker_threads';
import { SeededRandom } from '@coterie/raft/testing';
import { describe, expect, it } from 'vitest';
import type { AppendBatch } from '@coterie/raft';
import { batchBytes, encodeBatch } from '../../src/log/payloads.js';
import { BorrowedBlocks, LentBlocks } from '../../src/log/lent-blocks.js';
import { createRing, RingConsumer, RingProducer } from '../../src/log/ring.js';
import { entry } from './log-under-test.js';

const batchOf = (index: number, bytes: number, mustSync = true): AppendBatch => ({
  seq: index,
  entries: [entry(index, 1, bytes)],
  mustSync,
});

function encoded(batch: AppendBatch): Uint8Array {
  const bytes = new Uint8Array(batchBytes(batch));
  encodeBatch(batch, 0, bytes, new DataView(bytes.buffer));
  return bytes;
}

function newRing(bytes: number): {
  producer: RingProducer;
  consumer: RingConsumer;
  lent: LentBlocks;
  put: (batch: AppendBatch) => boolean;
} {
  const shared = createRing(bytes);
  const { port1, port2 } = new MessageChannel();
  const lent = new LentBlocks(port1);
  const producer = new RingProducer(shared, lent);
  const consumer = new RingConsumer(shared, new BorrowedBlocks(port2));
  const put = (batch: AppendBatch): boolean => {
    const room = producer.reserve(batchBytes(batch));
    if (room === undefined) return false;
    encodeBatch(batch, 0, room.bytes, room.view);
    producer.publish(true);
    return true;
  };
  return { producer, consumer, lent, put };
}

/** Everything but the bytes that only the writer fills in. */
function unsealed(bytes: Uint8Array): Uint8Array {
  return bytes.slice().fill(0, 8, 24);
}

describe('the ring buffer', () => {
  it('delivers accepted batches intact and in order, including wrapped and oversized ones', () => {
    const random = new SeededRandom(11);
    const { consumer, lent, put } = newRing(1024);
    const waiting: Uint8Array[] = [];
    const counters = { full: 0, wrapped: 0, blocks: 0 };
    for (let i = 1; i <= 5000; i++) {
      const batch = batchOf(i, random.nextInt(8) === 0 ? 300 + random.nextInt(1000) : random.nextInt(180), false);
      if (put(batch)) waiting.push(encoded(batch));
      else counters.full++;
      if (random.nextInt(3) > 0) continue;
      const group = consumer.take();
      if (group === undefined) {
        expect(waiting).toEqual([]);
        continue;
      }
      expect(group.batches).toBe(waiting.length);
      if (group.regions.length > 1) counters.wrapped++;
      if (group.regions.some(({ length }) => length > 256)) counters.blocks++;
      const found = Buffer.concat(group.regions);
      let at = 0;
      for (const bytes of waiting) {
        expect(Buffer.compare(unsealed(found.subarray(at, at + bytes.length)), unsealed(bytes))).toBe(0);
        at += bytes.length;
      }
      expect(at).toBe(found.length);
      waiting.length = 0;
      consumer.written(group);
      lent.collect();
    }
    for (const count of Object.values(counters)) expect(count).toBeGreaterThan(50);
  });

  it('frees a batch’s space when the consumer has written it to disk, not when the consumer takes it', () => {
    const { consumer, put } = newRing(1024);
    let count = 0;
    while (put(batchOf(++count, 40)));
    const group = consumer.take();
    expect(put(batchOf(count, 40))).toBe(false);
    consumer.written(group as NonNullable<typeof group>);
    expect(put(batchOf(count, 40))).toBe(true);
  });

  it('uses only the start of its buffer if each batch is written before the next arrives', () => {
    const { consumer, put } = newRing(64 * 1024);
    let end = 0;
    for (let i = 1; i <= 1000; i++) {
      const batch = batchOf(i, 1000);
      expect(put(batch)).toBe(true);
      const group = consumer.take() as NonNullable<ReturnType<typeof consumer.take>>;
      const [region] = group.regions as [Uint8Array];
      expect(Buffer.compare(unsealed(region), unsealed(encoded(batch)))).toBe(0);
      end = Math.max(end, region.byteOffset + region.length);
      consumer.written(group);
    }
    expect(end).toBeLessThan(8 * 1024);
  });

  it('marks a group of batches as mustSync if any batch in it needs a sync', () => {
    const { consumer, put } = newRing(1024);
    put(batchOf(1, 10, false));
    expect(consumer.take()?.mustSync).toBe(false);
    put(batchOf(2, 10, false));
    put(batchOf(3, 10, true));
    put(batchOf(4, 10, false));
    expect(consumer.take()).toMatchObject({ mustSync: true, batches: 3 });
  });

  it('skips a wait if the other side has already advanced, and ends a pending wait on stopWaiting', async () => {
    const { producer, consumer, put } = newRing(1024);
    const early = producer.seen();
    const before = consumer.seen();
    put(batchOf(1, 10));
    expect(consumer.seen()).not.toBe(before);
    consumer.wait(before, Infinity); // returns at once
    const group = consumer.take();
    consumer.completed(group as NonNullable<typeof group>, 7);
    expect(producer.changed(early)).toBeUndefined();
    expect([producer.completed, producer.syncCount]).toEqual([1, 7]);
    const late = producer.changed(producer.seen());
    expect(late).toBeInstanceOf(Promise);
    producer.stopWaiting();
    await late;
  });
});

describe('a ring buffer whose counters pass the 32-bit limits', () => {
  it.each([2 ** 31, 2 ** 32])('reports the exact sync count as it passes %d', (edge) => {
    const { producer, consumer, put } = newRing(1024);
    for (let syncs = edge - 2; syncs <= edge + 2; syncs++) {
      put(batchOf(1, 10));
      const group = consumer.take()!;
      consumer.written(group);
      consumer.completed(group, syncs);
      expect(producer.syncCount).toBe(syncs);
    }
  });

  it('delivers every batch while its positions pass 2^31 and 2^32', () => {
    const ringBytes = 16 << 20;
    const { producer, consumer } = newRing(ringBytes);
    const batch = encoded(batchOf(1, ringBytes / 8));
    // Each round takes one lap, because an empty ring starts again at its front. Positions count 8 bytes.
    for (let lap = 0; lap < (2 ** 32 * 8) / ringBytes + 4; lap++) {
      producer.reserve(batch.length)!.bytes.set(batch.subarray(0, 64));
      producer.publish(false);
      if (lap > 0) expect(producer.reserve(8)).toBeUndefined();
      const group = consumer.take()!;
      expect(group.regions.map(({ byteOffset, length }) => [byteOffset, length])).toEqual([[0, batch.length]]);
      consumer.written(group);
    }
  });
});
