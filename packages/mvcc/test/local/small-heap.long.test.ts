import { spawnSync } from 'node:child_process';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, it } from 'vitest';

const fresh = temporaryPaths();
const keys = 200_000;

/** Resumes an import of long keys, whose changes since the last checkpoint exceed a small heap. */
const program = `
  import fs from 'node:fs';
  import { openStore } from ${JSON.stringify(new URL('../../dist/index.js', import.meta.url).href)};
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
  [48, 0],
  [1_024, 970],
])('opens again after it ran out of a heap of %i MiB, with %i in use', { timeout: 300_000 }, (heapMiB, heldMiB) => {
  const args = [`--max-old-space-size=${heapMiB}`, '--input-type=module', '-e', program, fresh(), String(heldMiB)];
  const starts: number[] = [];
  for (let status: number | null = null; status !== 0;) {
    const run = spawnSync(process.execPath, args, { encoding: 'utf8' });
    expect(run.stdout, run.stderr.slice(0, 1_000)).not.toBe('');
    expect(Number(run.stdout)).toBeGreaterThan(starts.at(-1) ?? -1);
    starts.push(Number(run.stdout));
    status = run.status;
  }
});
