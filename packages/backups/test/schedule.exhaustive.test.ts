import { placeOfJob } from '@coterie/recipes/layout';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { openPeer, openSharedPeer, type Peer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
import { createConsole } from 'coterie/console';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Writable } from 'node:stream';
import { inspect } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Visitor } from '../../console/test/served-console.js';
import { planBackups, startBackups, Watchdog } from '../src/parts.js';
import { rarely } from './faulty-world.mjs';
import { inMemory } from './in-memory.js';
import { ManualClock } from './manual-clock.js';

const fresh = temporaryPaths();
const member = { name: 'a', dataDir: ':memory:', cluster: { id: 'shop', solo: true } } as const;
const eventually = { timeout: 30_000, interval: 10 };
const statusKey = '~recipes/backups/status';
const forever = (): Promise<never> => new Promise(() => undefined);

async function gauge(peer: Pick<Peer, 'metrics'>, name: string): Promise<number | undefined> {
  const [sample] = (await peer.metrics()).metrics[`coterie_backup_${name}_timestamp_seconds`]!.samples;
  return (sample as { value: number } | undefined)?.value;
}

/** Leaves the store as if the last run of the schedule had been missed. */
async function missRun(peer: Peer): Promise<void> {
  const kv = peer.withEncoding<object>({ value: 'json' });
  await kv.put(statusKey, { dueMs: 1_000 });
  await kv.put(placeOfJob('coterie-backups').stateKey, { expression: rarely, last: 0, running: [] });
}

test.each([
  ['a peer', () => openPeer(member)],
  ['a threaded peer', () => openPeer({ ...member, dataDir: fresh(), thread: true })],
  ['a shared peer', () => openSharedPeer({ ...member, dataDir: fresh() })],
])('%s is backed up, and exports the time', async (_, open) => {
  await using peer = await open();
  expect(await gauge(peer, 'due')).toBeUndefined();
  const backups = await scheduleBackups(peer, { to: fresh(), schedule: rarely });
  await expect.poll(() => gauge(peer, 'last_success'), eventually).toBe(0);
  expect(await gauge(peer, 'due')).toBeGreaterThan(Date.now() / 1000);
  const { address, wallMs } = await backups.run();
  expect(fs.readFileSync(address, 'latin1')).toMatch(/^coterbak/);
  await expect.poll(() => gauge(peer, 'last_success'), eventually).toBe(wallMs / 1000);
});

test('the console gets the time', async () => {
  await using peer = await openPeer(member);
  const { wallMs } = await (await scheduleBackups(peer, { to: inMemory(), schedule: rarely })).run();
  const server = createServer(createConsole(peer, { open: true })).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const page = new Visitor(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await expect.poll(async () => (await page.read('cluster')).backups.lastAt, eventually).toBe(wallMs);
});

test('a missed run is made up, and a failed one warns without secrets and is retried', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warned.mockRestore());
  await using peer = await openPeer(member);
  await missRun(peer);
  const to = inMemory(vi.fn().mockRejectedValueOnce(new Error('PUT https://ann:hunter2@host/f?sig=hunter2 gave 503')));
  const clock = new ManualClock();
  await startBackups(peer, await planBackups({ to, schedule: rarely }), clock);
  await expect
    .poll(() => warned.mock.calls, eventually)
    .toMatchObject([
      [expect.stringContaining('PUT https://host/f gave 503'), { type: 'CoterieWarning', code: 'COTERIE_BACKUP' }],
    ]);
  await expect.poll(() => gauge(peer, 'due'), eventually).toBe(1);
  clock.advance(1_000);
  await expect.poll(() => gauge(peer, 'due'), eventually).toBeGreaterThan(Date.now() / 1000);
  expect(to.files.size).toBe(1);
});

test.each(['closes', 'keeps failing'])('another process takes the backup if the first one %s', async (fate) => {
  await using peer = await openPeer({ ...member, logger: false });
  await missRun(peer);
  const put = vi.fn(fate === 'closes' ? forever : () => Promise.reject(new Error('no route')));
  const first = await startBackups(peer, await planBackups({ to: inMemory(put), schedule: rarely }), new ManualClock());
  await expect.poll(() => put.mock.calls, eventually).toHaveLength(1);
  const [to, clock] = [inMemory(), new ManualClock()];
  await startBackups(peer, await planBackups({ to, schedule: rarely }), clock);
  if (fate === 'closes') await first.close();
  else {
    await expect.poll(async () => (await peer.get(statusKey))?.value, eventually).toContain('failedMs');
    await peer.put(statusKey, JSON.stringify({ dueMs: 1_000, failedMs: Date.now() - 121_000 }));
    clock.advance(240_000);
  }
  await expect.poll(() => to.files.size, eventually).toBe(1);
});

test('runs never overlap', async () => {
  await using peer = await openPeer(member);
  await missRun(peer);
  const seen: number[] = [];
  const to = inMemory(async () => {
    seen.push(to.files.size);
    for (let write = 0; write < 20; write++) await peer.put('time', 'passes');
  });
  const backups = await scheduleBackups(peer, { to, schedule: rarely });
  await Promise.all([backups.run(), backups.run(), backups.run()]);
  expect(seen.slice(0, 3)).toEqual([0, 1, 2]);
});

test.each(['schedule', 'peer', 'signal', 'lock'] as const)('a hanging run ends with its %s', async (what) => {
  await using peer = await openPeer({ ...member, logger: false });
  const [put, abort] = [vi.fn(forever), new AbortController()];
  const backups = await scheduleBackups(peer, { to: inMemory(put), schedule: rarely });
  const ended = backups.run({ signal: abort.signal }).catch((error: unknown) => error);
  await expect.poll(() => put.mock.calls, eventually).toHaveLength(1);
  if (what === 'signal') abort.abort();
  else if (what === 'lock') await peer.delete((await peer.range({ prefix: '~recipes/mutex/' })).entries[0]!.key);
  else await (what === 'peer' ? peer : backups).close();
  const code = { schedule: 'ERR_CLOSED', peer: 'ERR_CLOSED', signal: 'ERR_ABORTED', lock: 'ERR_LOCK_LOST' }[what];
  expect(await ended).toMatchObject({ code });
  put.mockReturnValue(undefined as never);
  expect(await backups.run().catch((error: unknown) => error)).toMatchObject(
    code === 'ERR_CLOSED' ? { code } : { keys: expect.any(Number) },
  );
});

test('a backup that arrives truncated is not stored', async () => {
  await using peer = await openPeer(member);
  const truncating = Object.assign(peer.withEncoding({}), {
    diagnostics: () => peer.diagnostics(),
    async backup(sink: unknown) {
      const chunks: Uint8Array[] = [];
      const report = await peer.backup(new WritableStream({ write: (chunk: Uint8Array) => void chunks.push(chunk) }));
      (sink as Writable).end(Buffer.concat(chunks.slice(0, -1)));
      return report;
    },
  });
  const [to, encryptTo] = [inMemory(), [await identityToRecipient(await generateIdentity())]];
  const backups = await scheduleBackups(truncating, { to, encryptTo, schedule: rarely });
  await expect(backups.run()).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  expect(to.files.size).toBe(0);
});

test("a cluster that restarts empty does not prune the earlier cluster's backups", async () => {
  const [to, kept] = [inMemory(), [] as string[]];
  for (const runs of [1, 3]) {
    await using peer = await openPeer(member);
    const backups = await scheduleBackups(peer, { to, schedule: rarely, keep: { last: 1 } });
    for (let run = 0; run < runs; run++) await backups.run();
    kept.push((await backups.run()).name);
  }
  expect([...to.files.keys()]).toEqual(kept);
});

test.each([0, 1])('a disk that is rolled back to an image with %i backups evicts nothing', async (before) => {
  const [to, dataDir, images] = [inMemory(), fresh(), [fresh(), fresh()]];
  async function live(dir: string, writes: number, runs: number): Promise<string> {
    await using peer = await openPeer({ ...member, dataDir: dir });
    const backups = await scheduleBackups(peer, { to, schedule: rarely, keep: { last: 1 } });
    for (let write = 0; write < writes; write++) await peer.put('time', 'passes');
    for (let run = 0; run < runs; run++) await backups.run();
    return [...to.files.keys()].at(-1)!;
  }
  await live(dataDir, 0, before);
  for (const image of images) fs.cpSync(dataDir, image, { recursive: true });
  // The first backup of one image is below the abandoned revision, and that of the other is above it.
  const kept = [await live(dataDir, 3, 1), await live(images[0]!, 0, 3), await live(images[1]!, 20, 2)];
  expect([...to.files.keys()]).toEqual(kept);
  expect(new Set(kept.map((name) => name.split('_')[0])).size).toBe(3);
});

test('a reload may repeat the destination, but another one needs the first closed', async () => {
  const [options, to] = [{ ...member, dataDir: fresh() }, fresh()];
  await using peer = await openSharedPeer(options);
  await using reloaded = await openSharedPeer(options);
  await scheduleBackups(peer, { to, schedule: rarely });
  await expect(scheduleBackups(reloaded, { to: fresh() })).rejects.toThrow('one schedule');
  await (await scheduleBackups(reloaded, { to, schedule: rarely })).close();
  const both = await Promise.allSettled([1, 2].map(() => scheduleBackups(peer, { to: fresh(), schedule: rarely })));
  expect(both.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
});

test("a run that loses its session is repeated, and is not reported as the application's error", async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warned.mockRestore());
  await using peer = await openPeer(member);
  await missRun(peer);
  const put = vi.fn().mockImplementationOnce(forever);
  const to = inMemory(put);
  await startBackups(peer, await planBackups({ to, schedule: rarely }), new ManualClock());
  await expect.poll(() => put.mock.calls, eventually).toHaveLength(1);
  for (const { id } of await peer.leases()) await (await peer.attachLease(id)).revoke();
  await expect.poll(() => to.files.size, eventually).toBe(1);
  expect(inspect(warned.mock.calls)).not.toContain('COTERIE_HANDLER');
});

test('a missed run is made up after a change of the schedule', async () => {
  await using peer = await openPeer({ ...member, logger: false });
  await missRun(peer);
  const [to, clock] = [inMemory(), new ManualClock()];
  await startBackups(peer, await planBackups({ to, schedule: '1 0 29 2 *' }), clock);
  clock.advance(240_000);
  await expect.poll(() => to.files.size, eventually).toBe(1);
});

test('a step does not time out while it makes progress, and gets a longer timeout after a stall', async () => {
  const clock = new ManualClock();
  const watchdog = new Watchdog(clock);
  const slowStep = (pauseMs: number): Promise<void> =>
    watchdog.run('it', new AbortController().signal, async ({ progress }) => {
      for (let part = 0; part < 100; part++) {
        clock.advance(pauseMs);
        progress();
      }
    });
  await slowStep(100_000);
  await expect(slowStep(200_000)).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  await slowStep(200_000);
});

test('wrong options fail at the call, write nothing and quote no secret', async () => {
  await using peer = await openPeer(member);
  const wrong = {
    to: [undefined, null, '', 5, {}, 's3://', 's3:/b', 's3://ann:hunter2@b/f', 's3://b/f?hunter2', 'gs://b', '~/b'],
    schedule: ['hourly', 5, null, '0 0 31 2 *'],
    keep: [3, null, { last: 0 }, { last: '2' }, { daily: -1 }, { weekly: 1 }],
    encryptTo: [[], null, 'age1', [undefined], ['age1hunter2'], ['AGE-SECRET-KEY-1hunter2']],
    s3: [{ secretAccessKey: 'hunter2' }, { send: forever }],
    encrypt: ['hunter2'],
  };
  for (const [name, values] of Object.entries(wrong)) {
    for (const value of values) {
      const error = await scheduleBackups(peer, { to: fresh(), [name]: value }).catch((error: unknown) => error);
      expect(error, inspect(value)).toMatchObject({
        code: 'ERR_INVALID_ARGUMENT',
        message: expect.stringContaining(name),
      });
      expect(inspect(error)).not.toContain('hunter2');
    }
  }
  await expect(scheduleBackups(peer.withEncoding({}) as never, { to: fresh() })).rejects.toThrow('peer must');
  expect((await peer.range({ prefix: '~' })).entries).toEqual([]);
});
