import { spawnSync } from 'node:child_process';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, it } from 'vitest';

const fresh = temporaryPaths();
const keys = 200_000;
const built = JSON.stringify(new URL('../../dist/index.js', import.meta.url).href);

/** Resumes an import of long keys, whose changes since the last checkpoint exceed a small heap. */
const program = `
  import fs from 'node:fs';
  import { openStore } from ${built};
  globalThis.held = Array.from({ length: Number(process.argv[2]) }, () => new Array(131_072).fill(0.5));
  const kv = await openStore({ dir: process.argv[1], memoryBytes: 512 << 20 });
  let at = Number((await kv.get('at'))?.value ?? 0);
  fs.writeSync(1, String(at));
  for (; at < ${keys}; at += 100) {
    const puts = Array.from({ length: 100 }, (_, i) => kv.op.put('p'.repeat(250) + (at + i), '1'));
    await kv.txn({ success: [kv.op.put('at', String(at + 100)), ...puts] });
  }
  await kv.close();
`;

it.each([
  // V8's limit includes the young generation. These are its defaults on Node 20 and 24.
  ['--max-old-space-size=48 --max-semi-space-size=16', 0],
  ['--max-old-space-size=48 --max-semi-space-size=64', 0],
  ['--max-old-space-size=1024', 970],
  ['--max-old-space-size=96 --max-semi-space-size=128', 55],
])('a store reopens after running out of heap (%s, %i MiB in use)', { timeout: 300_000 }, (flags, heldMiB) => {
  const args = [...flags.split(' '), '--input-type=module', '-e', program, fresh(), String(heldMiB)];
  const starts: number[] = [];
  for (let status: number | null = null; status !== 0;) {
    const run = spawnSync(process.execPath, args, { encoding: 'utf8' });
    expect(run.stdout, run.stderr.slice(0, 1_000)).not.toBe('');
    expect(Number(run.stdout)).toBeGreaterThan(starts.at(-1) ?? -1);
    starts.push(Number(run.stdout));
    status = run.status;
  }
});

// A container's limit also counts the memtables and caches, which are outside the heap.
it.each([
  [2_000, 20],
  [10_000, 1],
  [500_000, 4],
])(
  'replaying 24 MB of log writes checkpoints and retains under 12 MB of buffers (%i-byte values, %i at once)',
  (valueBytes, together) => {
    const crashing = `
    import fs from 'node:fs';
    import { openStore } from ${built};
    const kv = await openStore({ dir: process.argv[1], memoryBytes: 512 << 20, durability: 'os' });
    const { checkpoints } = (await kv.diagnostics()).store;
    gc();
    gc();
    fs.writeSync(1, JSON.stringify({ checkpoints, bufferBytes: process.memoryUsage().arrayBuffers }));
    for (let at = 0; at < ${24e6 / valueBytes}; )
      await Promise.all(Array.from({ length: ${together} }, () => kv.put('key' + at++, 'x'.repeat(${valueBytes}))));
    process.exit();
  `;
    const args = ['--expose-gc', '--input-type=module', '-e', crashing, fresh()];
    const start = () => JSON.parse(spawnSync(process.execPath, args, { encoding: 'utf8' }).stdout);
    const empty = start();
    const replayed = start();
    expect(replayed.bufferBytes - empty.bufferBytes).toBeLessThan(12e6);
    expect(replayed.checkpoints).toBeGreaterThanOrEqual(8);
  },
);
