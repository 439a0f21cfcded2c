import { fork } from 'node:child_process';
import path from 'node:path';
import { expect, it } from 'vitest';
import { openStore } from '../../src/local/open-store.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();

it('a store reopens after a close that timed out or was not awaited', async () => {
  const dir = fresh();
  const value = 'x'.repeat(3000);
  for (let round = 0; round < 4; round++) {
    const store = await openStore({ dir, closeTimeoutMs: 1 });
    const written = store.put('known', String(round));
    const more = Array.from({ length: 1000 }, (_, i) => store.put(`k${i}`, value));
    const ended = Promise.allSettled(more);
    await written;
    const closed = store.close();
    if (round % 2 === 0) await closed;
    await using next = await openStore({ dir });
    expect((await next.get('known'))?.value).toBe(String(round));
    await Promise.all([ended, closed]);
  }
});

/** Runs the writer until it has acknowledged so many writes, then kills it. @returns the acknowledged ones */
async function killedWriter(dir: string, durability: string, checkpointBytes: number, acks: number): Promise<number[]> {
  const script = path.join(import.meta.dirname, 'writer-process.mjs');
  const child = fork(script, [dir, durability, String(checkpointBytes)], { execArgv: [] });
  const acknowledged: number[] = [];
  await new Promise<void>((resolve, reject) => {
    child.on('message', (at: number) => {
      acknowledged.push(at);
      if (acknowledged.length === acks) child.kill('SIGKILL');
    });
    child.on('exit', (code, signal) => (signal === 'SIGKILL' ? resolve() : reject(new Error(`it ended with ${code}`))));
  });
  return acknowledged;
}

it.each([
  ['fsync', 1 << 30],
  ['os', 1 << 30],
  ['fsync', 4096],
  ['os', 4096],
])(
  'a killed process loses no acknowledged write, with durability %s and a checkpoint every %i bytes',
  async (durability, bytes) => {
    const dir = fresh();
    for (let round = 0; round < 2; round++) {
      const acknowledged = await killedWriter(dir, durability, bytes, 300);
      await using store = await openStore({ dir });
      const { entries } = await store.range({ prefix: 'k' });
      const there = new Set(entries.map(({ value }) => Number(value)));
      expect(acknowledged.filter((at) => !there.has(at))).toEqual([]);
      // Unless writes were refused and retried, there is no gap: unacknowledged writes follow the acknowledged ones.
      if (bytes > 4096) expect(Math.max(...there)).toBe(there.size - 1);
      await store.delete({ prefix: 'k' });
    }
  },
);
