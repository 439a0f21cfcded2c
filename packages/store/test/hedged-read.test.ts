import { describe, expect, test } from 'vitest';
import { ThreadPoolMonitor } from '../src/level/thread-pool-monitor.js';
import { hedgedRead } from '../src/level/hedged-read.js';
import { settle, VirtualClock } from '../../mvcc/test/machine/virtual-clock.js';

type Values = readonly (Uint8Array | undefined)[];
type Answer = (error: Error | undefined, values: Values) => void;

const clock = new VirtualClock();
const ofPool: Values = [new Uint8Array([1])];
const ofThread = new Uint8Array([2]);

/** A read that the pool does not answer by itself. */
function begin(monitor: ThreadPoolMonitor) {
  let byPool!: Answer;
  const begun = { read: 0, answers: [] as Values[], answer: () => byPool(undefined, ofPool) };
  const read = () => {
    begun.read++;
    return ofThread;
  };
  hedgedRead(
    (answer) => (byPool = answer),
    ['key'],
    read,
    (_, values) => begun.answers.push(values),
    { monitor, clock },
  );
  return begun;
}

/** Much longer than a read waits for the pool. */
async function long(): Promise<void> {
  for (let ms = 0; ms < 100; ms++) {
    clock.advance(1);
    await settle();
  }
}

describe('a read that is late in the thread pool', () => {
  test('runs on the main thread if the pool is busy', async () => {
    const read = begin(new ThreadPoolMonitor(() => undefined));
    await long();
    expect(read.answers).toEqual([[ofThread]]);
    read.answer();
    expect(read).toMatchObject({ read: 1, answers: [[ofThread]] });
  });

  test('stays off the main thread if the pool has started it, which indicates a stalled disk', async () => {
    const read = begin(new ThreadPoolMonitor((done) => queueMicrotask(done)));
    await long();
    expect(read).toMatchObject({ read: 0, answers: [] });
    read.answer();
    expect(read.answers).toEqual([ofPool]);
    await long();
    expect(read.read).toBe(0);
  });

  test('stays off the main thread while another read is stalled, even if the pool is full', async () => {
    const threads = { left: 1 };
    const monitor = new ThreadPoolMonitor((done) => {
      if (threads.left-- > 0) queueMicrotask(done);
    });
    const first = begin(monitor);
    monitor.probe();
    await settle();
    const second = begin(monitor);
    await long();
    expect([first.read, second.read]).toEqual([0, 0]);
    first.answer();
    await long();
    expect(second.answers).toEqual([[ofThread]]);
    second.answer();
    expect(clock.timers).toBe(0);
  });
});
