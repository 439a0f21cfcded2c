// Loaded into the measured `coterie serve` with --import. Each message ends one measurement and starts the next.
import { monitorEventLoopDelay } from 'node:perf_hooks';
import type { Strain } from './hostile/served-cluster.js';

/** The heap limit does not cover buffers, and a fault must not exhaust the machine. */
const rssBytesMax = 1.5 * 2 ** 30;

const delay = monitorEventLoopDelay({ resolution: 5 });
delay.enable();
const peakSoFar = (): number => process.resourceUsage().maxRSS * 1024;
let before = { rss: process.memoryUsage.rss(), peak: peakSoFar() };
let sampled = 0;
setInterval(() => {
  sampled = Math.max(sampled, process.memoryUsage.rss());
  if (sampled > rssBytesMax) throw new Error(`the member uses more than ${rssBytesMax} bytes`);
}, 5).unref();

process.on('message', () => {
  // The kernel's peak includes what a blocked event loop cannot sample, but it cannot be reset.
  const peak = Math.max(sampled, before.rss, peakSoFar() > before.peak ? peakSoFar() : 0);
  process.send!({ stallMs: delay.max / 1e6, growthMiB: (peak - before.rss) / 2 ** 20 } satisfies Strain);
  delay.reset();
  sampled = 0;
  before = { rss: process.memoryUsage.rss(), peak: peakSoFar() };
});
process.on('disconnect', () => process.exit(1));
