import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CoterieError, inspectDataDir, openPeer, type Peer } from '../../src/index.js';
import { failure, openThreaded, openWithWorker, solo, temporaryFolder, workerFileWith } from './threaded.js';

/** Runs `action` in the worker when the test posts it that word. */
const onCommand = (action: string): string =>
  workerFileWith(`import { parentPort } from 'node:worker_threads';
    parentPort.on('message', (message) => { if (message === 'now') { ${action} } });`);

const shape = ({ code, message, outcome, retryable }: CoterieError): object => ({ code, message, outcome, retryable });

it('a refused leadership transfer has the same error as without a thread', async () => {
  const refusal = async (thread: boolean): Promise<object> => {
    const peer = await openThreaded({ thread });
    await peer.ready();
    return shape(await failure(peer.transferLeadership()));
  };
  expect(await refusal(true)).toEqual(await refusal(false));
});

it('timeouts and signals end calls while the worker hangs, and it serves again afterwards', async () => {
  const released = path.join(temporaryFolder(), 'released');
  const workerFile = workerFileWith(`import { existsSync } from 'node:fs';
    import { parentPort } from 'node:worker_threads';
    const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    parentPort.on('message', (message) => { while (message === 'now' && !existsSync(${JSON.stringify(released)})) pause(); });`);
  const { peer, worker } = await openWithWorker({ thread: { workerFile }, requestTimeoutMs: 3_000 });
  await peer.put('k', 'v');
  worker.postMessage('now');
  const endless = peer.ready();
  const signal = AbortSignal.timeout(50);
  const brief = { timeoutMs: 50 };
  // Reads of `k` would wait for its put, and not for the worker.
  const calls = [peer.put('k', 'w', brief), peer.get('j', brief), peer.iterate({ lt: 'k' }).next(), peer.get('j')];
  const aborted = [peer.put('k', 'x', { signal }), peer.ready({ signal })];
  expect(await Promise.all([...calls, ...aborted].map(failure))).toMatchObject([
    { code: 'ERR_TIMEOUT', outcome: 'unknown' },
    ...Array.from({ length: 3 }, () => ({ code: 'ERR_TIMEOUT', message: expect.stringContaining('not responding') })),
    { code: 'ERR_ABORTED', outcome: 'unknown', cause: { name: 'TimeoutError' } },
    { code: 'ERR_ABORTED' },
  ]);
  fs.writeFileSync(released, '');
  await endless;
  await peer.put('k', 'y');
  expect((await peer.get('k'))?.value).toBe('y');
}, 30_000);

describe('a worker that dies', () => {
  it('fails the peer, leaves pending writes unknown, and refuses later calls', async () => {
    const dataDir = temporaryFolder();
    const error = vi.fn();
    const logger = { debug: () => undefined, info: () => undefined, warn: () => undefined, error };
    const workerFile = onCommand("throw Object.assign(new RangeError('a bug'), { code: 'E_BUG' });");
    const { peer, worker } = await openWithWorker({ dataDir, logger, thread: { workerFile } });
    await peer.put('kept', '1');
    await peer.metrics();
    const watch = peer.watch('other');
    await watch.ready;
    const statuses = peer.statusChanges();
    worker.postMessage('now');
    const [pending, event] = [failure(peer.put('lost', '2')), failure(watch.next())];

    const cause = { message: 'a bug', code: 'E_BUG' };
    expect(await peer.closed).toMatchObject({ reason: 'failed', error: { code: 'ERR_STORAGE', cause } });
    expect(await pending).toMatchObject({ code: 'ERR_STORAGE', outcome: 'unknown', retryable: false });
    expect(await event).toMatchObject({ code: 'ERR_STORAGE' });
    expect(await failure(peer.put('later', '3'))).toMatchObject({ code: 'ERR_STORAGE', outcome: 'not-applied' });
    expect(await failure(peer.watch('later').ready)).toMatchObject({ code: 'ERR_STORAGE' });
    expect(peer.status()).toMatchObject({ state: 'failed', thread: true });
    expect((await statuses.next()).value).toMatchObject({ state: 'failed' });
    expect(error).toHaveBeenCalledOnce();
    const { metrics } = await peer.metrics();
    expect(metrics['coterie_state']!.samples).toContainEqual({ labels: { state: 'failed' }, value: 1 });
    expect(metrics['coterie_proposals_total']!.samples).toContainEqual({ labels: { result: 'applied' }, value: 1 });

    await peer.close();
    expect(peer.status().state).toBe('closed');
    expect((await (await openThreaded({ dataDir })).get('kept'))?.value).toBe('1');
  });

  it('in the middle of checkpoints loses no acknowledged write', async () => {
    const dataDir = temporaryFolder();
    for (let round = 0; round < 3; round++) {
      const { peer, worker } = await openWithWorker({ dataDir, limits: { checkpointBytes: 200_000 } });
      const acknowledged: string[] = [];
      const write = async (client: number): Promise<void> => {
        for (let n = 0; ; n++) {
          await peer.put(`${round}/${client}/${n}`, 'v'.repeat(1000));
          if (acknowledged.push(`${round}/${client}/${n}`) === 1000 + 300 * round) void worker.terminate();
        }
      };
      await Promise.allSettled(Array.from({ length: 100 }, (_, client) => write(client)));
      await peer.close();
      await using reopened = await openPeer({ ...solo, dataDir });
      const stored = new Set((await reopened.range({ prefix: `${round}/` })).entries.map(({ key }) => key));
      expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);
    }
  });
});

describe('close', () => {
  it('ends the worker, and later calls behave as they do without a thread', async () => {
    const afterwards = async (peer: Peer): Promise<unknown[]> => {
      await peer.put('k', 'v');
      await peer.close();
      const calls = [peer.put('k', 'v'), peer.ready(), peer.diagnostics(), peer.members.list(), peer.quotas.list()];
      const errors = await Promise.all(calls.map(failure));
      const states = [];
      for await (const { state } of peer.statusChanges()) states.push(state);
      const { metrics } = await peer.metrics();
      const series = Object.entries(metrics).map(([name, { samples }]) => [name, samples.length]);
      return [errors.map(shape), states, await peer.closed, series];
    };
    const { peer, worker } = await openWithWorker();
    expect(await afterwards(peer)).toEqual(await afterwards(await openPeer(solo)));
    expect(worker.threadId).toBe(-1);
  });

  it('keeps its deadline when the worker hangs, and frees the directory', async () => {
    const dataDir = temporaryFolder();
    const thread = { workerFile: pathToFileURL(onCommand('for (;;);')) };
    const { peer, worker } = await openWithWorker({ dataDir, thread, closeTimeoutMs: 200 });
    await peer.put('k', 'v');
    worker.postMessage('now');
    const pending = failure(peer.put('k', 'w'));
    await peer.close();
    expect(await pending).toMatchObject({ code: 'ERR_CLOSED', outcome: 'unknown' });
    expect(await peer.closed).toEqual({ reason: 'closed' });
    expect((await (await openThreaded({ dataDir })).get('k'))?.value).toBe('v');
  });

  it('lets the next owner of the directory wait for it, in either mode', async () => {
    const dataDir = temporaryFolder();
    for (const [round, thread] of [true, true, false, true].entries()) {
      const peer = await openPeer({ ...solo, dataDir, thread });
      expect((await peer.put('k', 'v', { prev: true })).prev?.version ?? 0).toBe(round);
      void peer.close();
    }
    await expect(inspectDataDir({ dataDir })).resolves.toBeDefined();
  });
});

describe('an open that fails', () => {
  it('reports a directory in use as it does without a thread', async () => {
    const dataDir = temporaryFolder();
    await openThreaded({ dataDir });
    const [here, there] = [false, true].map((thread) => failure(openPeer({ ...solo, dataDir, thread })));
    expect(await here).toMatchObject({ code: 'ERR_DATA_DIR_IN_USE', message: expect.stringContaining('this process') });
    expect(shape(await there!)).toEqual(shape(await here!));
  });

  it("keeps the error's class, fields and cause, writes nothing, and leaves no thread", async () => {
    const taken = net.createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void taken.close());
    await once(taken, 'listening');
    const { port } = taken.address() as net.AddressInfo;
    const dataDir = path.join(temporaryFolder(), 'data');
    const options = { name: 'a', dataDir, listen: { port }, cluster: { id: 'x', peers: { a: 'ws://127.0.0.1:1' } } };
    const started = once(process, 'worker');
    const error = await failure(openPeer({ ...options, thread: true }));
    expect(error).toBeInstanceOf(CoterieError);
    expect(error).toMatchObject({ code: 'ERR_LISTEN', cause: { code: 'EADDRINUSE', syscall: 'listen', port } });
    expect(Object.entries(error)).toEqual(Object.entries(await failure(openPeer(options))));
    expect([fs.existsSync(dataDir), (await started)[0].threadId]).toEqual([false, -1]);
  });

  it.each(['', "throw new Error('broken');", 'import "not-installed";'])(
    'names the option if the worker file has another program: %j',
    async (program) => {
      const workerFile = path.join(temporaryFolder(), 'other.mjs');
      fs.writeFileSync(workerFile, program);
      const error = await failure(openPeer({ ...solo, thread: { workerFile } }));
      expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'thread.workerFile' });
      expect(error.message).toContain('coterie/engine-worker');
    },
  );
});

describe('limits', () => {
  it('allow more pending writes than the port of a remote client does, in order', async () => {
    const peer = await openThreaded();
    const results = await Promise.all(Array.from({ length: 20_000 }, (_, n) => peer.put('k', String(n))));
    expect(results.every(({ revision }, n) => revision === results[0]!.revision + n)).toBe(true);
  });

  it.each([
    ['waitingWrites', { waitingWrites: 10 }, 1],
    ['waitingBytes', { waitingBytes: 1 << 20, openBytes: 1 << 20 }, 1000],
  ])('%s bounds the writes that are queued for a hung worker', async (limit, limits, valueBytes) => {
    const workerFile = onCommand('Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);');
    const { peer, worker } = await openWithWorker({ limits, thread: { workerFile }, closeTimeoutMs: 100 });
    worker.postMessage('now');
    const writes = Array.from({ length: 4200 }, () => failure(peer.put('k', 'v'.repeat(valueBytes))));
    const refusal = { code: 'ERR_OVERLOADED', outcome: 'not-applied', message: expect.stringContaining(limit) };
    expect(await writes.at(-1)).toMatchObject(refusal);
  });
});
