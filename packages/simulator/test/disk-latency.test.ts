import { VirtualTime } from '@coterie/raft/testing';
import { describe, expect, it } from 'vitest';
import { DiskLatency } from '../src/disk-latency.js';

function begun(slowness: number, ms: number): { time: VirtualTime; pace: DiskLatency; ends: number[] } {
  const time = new VirtualTime();
  const pace = new DiskLatency(time);
  const ends: number[] = [];
  pace.slowness = slowness;
  pace.schedule(ms, () => ends.push(time.now));
  return { time, pace, ends };
}

function runOut(time: VirtualTime): void {
  while (time.step());
}

describe('simulated disk latency', () => {
  it('completes a pending operation earlier, and only once, when the disk recovers', () => {
    const { time, pace, ends } = begun(1000, 5000);
    time.step(1000);
    pace.slowness = 1;
    runOut(time);
    expect(ends).toEqual([1004]);
  });

  it('keeps the order of pending operations', () => {
    const { time, pace } = begun(1000, 5000);
    const order: string[] = [];
    pace.schedule(3000, () => order.push('short'));
    pace.schedule(4000, () => order.push('long'));
    pace.slowness = 10;
    pace.slowness = 1;
    runOut(time);
    expect(order).toEqual(['short', 'long']);
  });

  it('does not delay pending operations when the disk slows down', () => {
    const { time, pace, ends } = begun(1, 10);
    pace.slowness = 1000;
    runOut(time);
    expect(ends).toEqual([10]);
  });
});
