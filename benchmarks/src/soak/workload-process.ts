// Runs one workload, and sends its samples. It has a process of its own, so that a leak can be attributed.
import './count-timers.js';
import { setTimeout as sleep } from 'node:timers/promises';
import { createLocks } from 'coterie';
import { measure, type Sample } from './sample.js';
import { sampleForVerdict } from './verdict.js';
import { longSession, type Setting } from './workload.js';
import { workloads } from './workloads.js';

export interface Order extends Setting {
  readonly name: string;
  readonly seconds: number;
  readonly quick: boolean;
  /** The CPU time that it may use per second. */
  readonly cores: number;
}

const order = JSON.parse(process.argv[2]!) as Order;
const plannedSamples = Math.min(120, Math.max(20, order.seconds / 15));
const cpuUs = (): number => process.cpuUsage().user + process.cpuUsage().system;

process.once('disconnect', () => process.exit());
const running = await workloads[order.name]!(order);
const lock = running.reopens ? undefined : await createLocks(running.kv, longSession).mutex('held').acquire();
const startMs = performance.now();
const seconds = (): number => (performance.now() - startMs) / 1_000;
let [rounds, operations] = [0, 0];
const samples: Sample[] = [];

async function sampleUntil(end: number): Promise<readonly Sample[]> {
  while (seconds() < end) {
    const before = { seconds: seconds(), cpuUs: cpuUs(), operations };
    do {
      operations += await running.round(rounds++);
      const earned = Math.min(end, before.seconds + (cpuUs() - before.cpuUs) / 1e6 / order.cores);
      if (earned > seconds()) await sleep(1_000 * (earned - seconds()));
    } while (seconds() < Math.min(end, before.seconds + order.seconds / plannedSamples));
    const cost = { 'CPU per operation': (cpuUs() - before.cpuUs) / (operations - before.operations) };
    const sample: Sample = { seconds: seconds(), operations, ...cost, ...(await measure(running, order.folder)) };
    samples.push(sample);
    await new Promise((sent) => process.send!(sample, undefined, {}, sent));
  }
  return samples;
}

const findings = await sampleForVerdict(order, sampleUntil);
for (const finding of findings) console.log(`${order.name} ran longer after this finding: ${finding}`);
await lock?.kv.put('fenced', '');
process.disconnect();
