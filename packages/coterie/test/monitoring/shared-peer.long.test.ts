import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { freePort } from '@coterie/examples/free-ports';
import { guardedLogger } from '@coterie/kv';
import { SeededRandom } from '@coterie/raft/testing';
import { MemberDialler } from '@coterie/transport-ws/parts';
import { Registry } from 'prom-client';
import { expect, onTestFinished, test } from 'vitest';
import {
  createCron,
  createLocks,
  createMetricProducer,
  createQueue,
  openSharedPeer,
  registerPromClient,
  type Kv,
  type SharedPeer,
  type SharedPeerOptions,
} from '../../src/index.js';
import { solo, temporaryFolder } from '../thread/threaded.js';
import { patiently, read } from './readings.js';

/** A handle that shares nothing with the earlier ones of this process. */
async function openWorker(options: SharedPeerOptions): Promise<SharedPeer> {
  Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
  const kv = await openSharedPeer(options);
  onTestFinished(() => kv.close());
  return kv;
}

const lockOnce = async (kv: Kv) => (await createLocks(kv).mutex('m').acquire()).release();

test.each([
  [1, false],
  [2, true],
])('each scrape covers workers that count, exit and take over (seed %i, thread: %s)', async (seed, thread) => {
  const [random, options] = [new SeededRandom(seed), { ...solo, thread, dataDir: temporaryFolder() }];
  const workers = [await openWorker(options), await openWorker(options), await openWorker(options)];
  const flush = () => Promise.all(workers.map((each) => each.metrics()));
  let [waits, jobs] = [0, 0];
  for (let step = 0; step < 15; step++) {
    const at = random.nextInt(3);
    const kv = workers[at]!;
    const queue = createQueue(kv, { name: 'q' });
    await lockOnce(kv.peer !== undefined && step % 2 === 0 ? kv.peer : kv);
    await queue.add(jobs++);
    await queue.counts();
    waits++;
    if (random.nextInt(3) === 0) {
      const hosted = kv.peer !== undefined;
      await kv.close();
      workers[at] = await openWorker(options);
      if (hosted) waits = 0;
      if (hosted) await createQueue(workers[at], { name: 'q' }).counts();
    }
    // A process's own counts are in its scrape at once.
    expect(await read(workers[at]!.peer ?? workers[at]!, 'lock_waits_total')).toBe(waits);
    await flush();
    for (const source of workers.flatMap((each) => [each, each.peer ?? each])) {
      expect(await read(source, 'lock_wait_duration_seconds')).toBe(waits);
      expect(await read(source, 'queue_jobs')).toBe(jobs);
    }
  }
});

test('a worker that stalls, reconnects and is killed is counted once, and delays no scrape', async () => {
  const options = { ...solo, dataDir: temporaryFolder() };
  const host = await openWorker(options);
  await createLocks(host).mutex('held').acquire();
  const program = `
    import { once } from 'node:events';
    import { readSync } from 'node:fs';
    const coterie = await import(${JSON.stringify(new URL('../../dist/index.js', import.meta.url))});
    const kv = await coterie.openSharedPeer(${JSON.stringify(options)});
    const locks = coterie.createLocks(kv, { ttlMs: 120_000 });
    void locks.mutex('held').acquire();
    await locks.mutex('first').acquire();
    await once(process, 'message');
    await locks.mutex('second').acquire();
    readSync(0, Buffer.alloc(1));`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['pipe', 1, 2, 'ipc'] });
  const exited = once(child, 'exit');
  onTestFinished(() => void child.kill('SIGKILL'));
  const scrape = () => Promise.all([read(host, 'lock_waits_total'), read(host, 'lock_waiters')]);
  await expect.poll(scrape, patiently).toEqual([2, 1]);
  child.send('stall');
  // The host drops a silent connection.
  await expect.poll(scrape, patiently).toEqual([2, 0]);
  child.stdin!.write('.');
  await expect.poll(scrape, patiently).toEqual([3, 1]);
  child.kill('SIGKILL');
  await exited;
  await expect.poll(scrape, patiently).toEqual([3, 0]);
});

test("exporters have another worker's cron job before its first run", async () => {
  const options = { ...solo, dataDir: temporaryFolder() };
  const [host, worker] = [await openWorker(options), await openWorker(options)];
  const [registry, producer] = [new Registry(), createMetricProducer()];
  registerPromClient(host, registry);
  producer.add(host.peer!);
  await createCron(worker).schedule('yearly', '0 0 1 1 *', () => undefined);
  await expect.poll(() => registry.metrics(), patiently).toContain('cron_job="yearly",result="error"} 0');
  expect(JSON.stringify(await producer.collect())).toContain('"cron_job":"yearly"');
});

test("a remote client cannot report metrics, even with a peer's rights", async () => {
  const listen = { host: '127.0.0.1', port: await freePort() };
  const url = `ws://127.0.0.1:${listen.port}`;
  const host = await openWorker({
    name: 'a',
    dataDir: temporaryFolder(),
    listen,
    cluster: { id: 'x', peers: { a: url } },
  });
  const limits = { dialTimeoutMs: 20_000, keepAliveMs: 20_000 };
  const dialler = new MemberDialler({
    ...limits,
    clusterId: 'x',
    secrets: [],
    insecure: false,
    logger: guardedLogger(undefined),
  });
  onTestFinished(() => dialler.close());
  const { port } = await dialler.dial(url, new AbortController().signal);
  const series = [{ name: 'coterie_locks_lost_total', sample: { labels: { kind: 'rw' }, value: 1 } }];
  port.postMessage({ kind: 'call', id: 1, method: 'reportRecipes', request: { sender: 's', sequence: 1, series } });
  expect(await new Promise((resolve) => port.on('message', resolve))).toMatchObject({
    error: { code: 'ERR_PROTOCOL' },
  });
  expect(await read(host, 'locks_lost_total')).toBe(0);
});
