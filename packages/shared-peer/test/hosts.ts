import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '@coterie/examples/free-ports';
import type { SharedPeerOptions } from 'coterie';
import { solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';

export const workerFile = fileURLToPath(new URL('worker.mjs', import.meta.url));

export const secret = 'the secret of a test of shared peers';

/** The options of each host: one solo host, or a cluster on loopback. */
export async function hostOptions(count: 1 | 3): Promise<SharedPeerOptions[]> {
  const folder = temporaryFolder();
  if (count === 1) return [{ ...solo, dataDir: folder }];
  const ports = await freePorts(count);
  const peers = Object.fromEntries(ports.map((port, at) => ['abc'[at]!, `wss://127.0.0.1:${port}`]));
  return Object.keys(peers).map((name, at) => ({
    ...{ name, dataDir: path.join(folder, name), cluster: { id: 'x', secret, peers } },
    listen: { port: ports[at]!, tls: 'secret' },
  }));
}

/** A line for the test's output. Pauses mean little without the machine's load. */
export function pauseReport(what: string, pausesMs: readonly number[]): string {
  const sorted = [...pausesMs].sort((a, b) => a - b).map(Math.round);
  const load = `load ${os.loadavg()[0]!.toFixed(1)} on ${os.availableParallelism()} cores`;
  return `${what}: longest pause ${sorted.at(-1)} ms, median ${sorted[sorted.length >> 1]} ms of ${sorted.length} (${load})`;
}
