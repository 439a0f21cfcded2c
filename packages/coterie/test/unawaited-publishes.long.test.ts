import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

/**
 * Publishes faster than its subscriber receives, until a call is refused. Before that, it sends more than a small
 * heap's limit in awaited batches, which must leave the limit unused.
 */
const program = `
import { setImmediate } from 'node:timers/promises';
import { openPeer } from 'coterie';

const kv = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true }, logger: false });
const prefix = 'c'.repeat(Number(process.argv[1]));
for (let batch = 0; batch < 100; batch++) await Promise.all(Array.from({ length: 1_000 }, () => kv.publish('c', 'x')));
await kv.subscribe({ prefix }, () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1));
let sent = 0;
const refused = (error) => (console.log(JSON.stringify({ code: error.code, sent })), process.exit());
for (; ; await setImmediate())
  for (let left = 2_000; left > 0; left--) kv.publish(prefix + sent++, 'x', { timeoutMs: Infinity }).catch(refused);
`;

test.for([
  { heapMiB: 128, nameBytes: 1, atLeast: 30_000 },
  { heapMiB: 128, nameBytes: 2_000, atLeast: 8_000 },
  { heapMiB: 2_048, nameBytes: 1, atLeast: 200_000 },
])(
  'a publisher that never awaits is refused before a heap of $heapMiB MiB is full, with names of $nameBytes bytes',
  async ({ heapMiB, nameBytes, atLeast }) => {
    const args = [`--max-old-space-size=${heapMiB}`, '--input-type=module', '--eval', program, String(nameBytes)];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname });
    const { code, sent } = JSON.parse(stdout) as { code: string; sent: number };
    expect(code).toBe('ERR_OVERLOADED');
    expect(sent).toBeGreaterThan(atLeast);
  },
);
