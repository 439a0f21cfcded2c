import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Worker } from 'node:worker_threads';
import { onTestFinished } from 'vitest';
import { openPeer, type CoterieError, type Peer, type PeerOptions } from '../../src/index.js';

export const solo = { name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } } as const;

/** A folder that is removed after the test. */
export function temporaryFolder(): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-thread-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return folder;
}

/** Opens a peer with a thread, and closes it after the test. It is a solo peer unless the options say otherwise. */
export async function openThreaded(options: Partial<PeerOptions> = {}): Promise<Peer> {
  const peer = await openPeer({ ...solo, thread: true, ...options });
  onTestFinished(() => peer.close());
  return peer;
}

/** Also returns the peer's worker. */
export async function openWithWorker(options: Partial<PeerOptions> = {}): Promise<{ peer: Peer; worker: Worker }> {
  const started = once(process, 'worker');
  const peer = await openThreaded(options);
  return { peer, worker: (await started)[0] as Worker };
}

export async function failure(call: Promise<unknown>): Promise<CoterieError> {
  return call.then(
    () => Promise.reject(new Error('the call has succeeded')),
    (error: unknown) => error as CoterieError,
  );
}

/** Blocks this thread without using the CPU. */
export function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** Writes a worker file that runs `prelude` before the real program. */
export function workerFileWith(prelude: string): string {
  const file = path.join(temporaryFolder(), 'worker.mjs');
  const program = new URL('../../dist/engine-worker.js', import.meta.url).href;
  fs.writeFileSync(file, `${prelude}\nawait import(${JSON.stringify(program)});`);
  return file;
}
