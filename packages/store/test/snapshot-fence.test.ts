import { expect, test } from 'vitest';
import { SnapshotFence } from '../src/ordered/snapshot-fence.js';

/** A fence whose writes finish when the test says so. */
function fenced() {
  const fence = new SnapshotFence();
  const begun: string[] = [];
  let finish = (): void => undefined;
  const write = (name: string): void =>
    fence.write((finished) => {
      begun.push(name);
      finish = finished;
    });
  return { fence, begun, write, finish: () => finish() };
}

test('an open read lets the next write start, but blocks the one after it until the read ends', () => {
  const { fence, begun, write, finish } = fenced();
  const released = fence.read();
  write('a');
  write('b');
  expect(begun).toEqual(['a']);
  finish();
  expect(begun).toEqual(['a']);
  released();
  expect(begun).toEqual(['a', 'b']);
});

test('a read that begins during a write blocks the next write until the read ends', () => {
  const { fence, begun, write, finish } = fenced();
  write('a');
  const released = fence.read();
  finish();
  write('b');
  expect(begun).toEqual(['a']);
  released();
  expect(begun).toEqual(['a', 'b']);
});

test('later reads cannot starve a write that waits', () => {
  const { fence, begun, write, finish } = fenced();
  const released = fence.read();
  write('a');
  finish();
  write('b');
  fence.read();
  released();
  expect(begun).toEqual(['a', 'b']);
});

test('a failed write lets the next one run', async () => {
  const fence = new SnapshotFence();
  const failed = fence.writing(() => Promise.reject(new Error('no space')));
  const next = fence.writing(() => Promise.resolve());
  await expect(failed).rejects.toThrow('no space');
  await expect(next).resolves.toBeUndefined();
});
