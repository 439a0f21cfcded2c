import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

const entry = new URL('../dist/index.js', import.meta.url).href;

// V8 decides once per object literal whether to pretenure it, at the first collection of a young generation of full
// size. The flags and the forced collection put that moment inside the burst, which is random in an application.
const flags = ['--expose-gc', '--min-semi-space-size=16', '--max-semi-space-size=16', '--input-type=module'];
const program = `
  import { GCProfiler } from 'node:v8';
  import { openPeer } from ${JSON.stringify(entry)};

  const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } });
  await peer.put('k', 'v'.repeat(256));
  const burst = Promise.all(Array.from({ length: 1000 }, () => peer.get('k')));
  gc({ type: 'minor' });
  await burst;

  const read = (gets) =>
    Promise.all(Array.from({ length: 64 }, async () => { while (gets-- > 0) await peer.get('k'); }));
  const gets = 60_000;
  await read(gets);
  const profiler = new GCProfiler();
  profiler.start();
  await read(gets);
  const old = (heap) => heap.heapSpaceStatistics.find((each) => each.spaceName === 'old_space').spaceUsedSize;
  const young = profiler.stop().statistics.filter(({ gcType }) => gcType === 'Scavenge');
  const promoted = young.reduce((sum, { beforeGC, afterGC }) => sum + old(afterGC) - old(beforeGC), 0);
  console.log(JSON.stringify({ collections: young.length, bytesPerGet: promoted / gets }));
  await peer.close();
`;

it('does not promote the closures of finished gets to the old generation after a burst', () => {
  const printed = execFileSync(process.execPath, [...flags, '--eval', program], { encoding: 'utf8', timeout: 50_000 });
  const { collections, bytesPerGet } = JSON.parse(printed) as { collections: number; bytesPerGet: number };
  expect(collections).toBeGreaterThan(5);
  // A get's closures and promises take about 800 bytes. Its result, which V8 may still pretenure, takes about 120.
  expect(bytesPerGet).toBeLessThan(400);
});
