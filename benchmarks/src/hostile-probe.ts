// Loaded into the measured `coterie serve` with --import. Each message ends one measurement and starts the next.
import { readFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import type { Strain } from './hostile/served-cluster.js';

/** The heap limit does not cover buffers, and a fault must not exhaust the machine. */
const rssBytesMax = 1.5 * 2 ** 30;

const delay = monitorEventLoopDelay({ resolution: 5 });
delay.enable();
const peakSoFar = (): number => process.resourceUsage().maxRSS * 1024;

/** The RSS, and its part that is mapped files. LevelDB maps its tables, and the system reclaims those pages freely. */
function memory(): { rss: number; mapped: number } {
  const status = process.platform === 'linux' ? readFileSync('/proc/self/status', 'latin1') : '';
  return { rss: process.memoryUsage.rss(), mapped: 1024 * Number(/RssFile:\s+(\d+)/.exec(status)?.[1] ?? 0) };
}

let before = { ...memory(), peak: peakSoFar() };
let most = { unmapped: 0, mapped: 0 };
function sample(): void {
  const { rss, mapped } = memory();
  most = { unmapped: Math.max(most.unmapped, rss - mapped), mapped: Math.max(most.mapped, mapped) };
  if (rss > rssBytesMax) throw new Error(`the member uses more than ${rssBytesMax} bytes`);
}
setInterval(sample, 5).unref();

process.on('message', () => {
  sample();
  // The kernel's peak includes what a blocked event loop cannot sample, but it cannot be reset.
  const peak = Math.max(most.unmapped, peakSoFar() > before.peak ? peakSoFar() - most.mapped : 0);
  const grown = (to: number, from: number): number => Math.max(0, to - from) / 2 ** 20;
  const [growthMiB, mappedMiB] = [grown(peak, before.rss - before.mapped), grown(most.mapped, before.mapped)];
  process.send!({ stallMs: delay.max / 1e6, growthMiB, mappedMiB } satisfies Strain);
  delay.reset();
  most = { unmapped: 0, mapped: 0 };
  before = { ...memory(), peak: peakSoFar() };
});
process.on('disconnect', () => process.exit(1));
