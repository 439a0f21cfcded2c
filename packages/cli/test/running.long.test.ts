import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openPeer } from 'coterie';
import { openCluster, run, start, type Running } from './command.js';

// Each test starts a dozen processes, one after the other.
vi.setConfig({ testTimeout: 300_000 });

let cluster: Awaited<ReturnType<typeof openCluster>>;
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-shell-'));
beforeAll(async () => void (cluster = await openCluster()));
afterAll(async () => {
  fs.rmSync(folder, { recursive: true, force: true });
  await cluster.close();
});

const begin = (...args: string[]): Running => start(cluster.env, args);

test.skipIf(lacks('signals'))('watch prints the initial state and changes until SIGINT', async () => {
  const { peer } = cluster;
  await peer.put('w/a', '1');
  const forPrograms = begin('watch', '--prefix', 'w/', '--initial', '--json');
  await forPrograms.saw('"synced"');
  const forPeople = begin('watch', 'w/a', '--from', '1');
  await forPeople.saw('\tput\tw/a\t1\n');
  await peer.put('w/a', '2');
  const { revision } = await peer.delete('w/a');
  for (const watch of [forPrograms, forPeople]) {
    await watch.saw('deleted');
    watch.child.kill('SIGINT');
    expect(await watch.ended).toMatchObject({ code: 130, err: '' });
  }
  expect((await forPeople.ended).out).toMatch(new RegExp(`\\tput\\tw/a\\t2\\n${revision}\\tdeleted\\tw/a\\n$`));
  const batches = (await forPrograms.ended).out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(batches.map(({ kind }) => kind)).toEqual(['initial', 'synced', 'change', 'change']);
  expect(batches[2]).toMatchObject({ events: [{ type: 'put', entry: { key: 'w/a', value: '2' } }] });
});

test.skipIf(lacks('shell'))('lock runs commands one at a time, with a token, and forwards the exit code', async () => {
  const first = begin('lock', 'job', '--', 'sh', '-c', 'echo $COTERIE_LOCK_TOKEN; read line; exit 7');
  await first.saw('\n');
  expect(await run(cluster.env, ['lock', 'job', '--wait', '0s', 'true'])).toMatchObject({
    code: 1,
    err: "the lock 'job' is held by another process\n",
  });
  const second = begin('lock', 'job', 'sh', '-c', 'echo $COTERIE_LOCK_TOKEN');
  first.child.stdin.end('go on\n');
  const one = await first.ended;
  const two = await second.ended;
  expect([one.code, two.code, one.err, two.err]).toEqual([7, 0, '', '']);
  expect(Number(two.out)).toBeGreaterThan(Number(one.out));
  expect((await run(cluster.env, ['lock', 'job', './there-is-no-such-command'])).code).toBe(127);
});

test.skipIf(lacks('shell'))('a command is terminated when its lock is lost', async () => {
  // As exec, so that the signal reaches whoever sleeps.
  const running = begin('lock', 'lost', '--', 'sh', '-c', 'echo began; exec sleep 600');
  await running.saw('began');
  for (const { id } of await cluster.peer.leases()) await (await cluster.peer.attachLease(id)).revoke();
  expect(await running.ended).toMatchObject({ code: 4, err: expect.stringMatching(/^ERR_LOCK_LOST: .*\n/) });
});

test.skipIf(lacks('signals', 'shell'))(
  'without a command the lock is held until SIGINT; with one, signals are forwarded to it',
  async () => {
    const held = begin('lock', 'held', '--json');
    await held.saw('{"token":');
    const waiting = begin('lock', 'held', '--', 'sh', '-c', 'echo began; exec sleep 600');
    held.child.kill('SIGINT');
    expect((await held.ended).code).toBe(130);
    await waiting.saw('began');
    waiting.child.kill('SIGTERM');
    expect(await waiting.ended).toMatchObject({ code: 143, err: '' });
  },
);

test('keep-alive outlasts an outage that is shorter than its TTL, and ends with its lease', async () => {
  const ports = { a: await freePort(), b: await freePort() };
  const peers = { a: `ws://127.0.0.1:${ports.a}`, b: `ws://127.0.0.1:${ports.b}` };
  const open = (name: 'a' | 'b') =>
    openPeer({ name, dataDir: path.join(folder, name), listen: { port: ports[name] }, cluster: { id: 'two', peers } });
  // Without a quorum, a lease loses no time. An only voter would count its stop, and its restart would race the TTL.
  await using other = await open('b');
  await using before = await open('a');
  await other.ready();
  const { id } = await before.lease({ ttlMs: 12_000, keepAlive: false });
  const renewing = start({ COTERIE_URLS: peers.a, COTERIE_CLUSTER: 'two' }, [
    'lease',
    'keep-alive',
    `${id}`,
    '--timeout',
    '2s',
  ]);
  const line = `renewed ${id} for 12000ms\n`;
  await renewing.saw(line);
  await before.close();
  // Longer than the handle of the command counts as held.
  await sleep(11_000);
  await using after = await open('a');
  await renewing.saw(line + line);
  await (await after.attachLease(id)).revoke();
  expect(await renewing.ended).toMatchObject({ code: 1, err: expect.stringContaining('ERR_LEASE_NOT_FOUND') });
});

test.skipIf(lacks('signals'))('keep-alive renews until SIGINT, and does not revoke the lease', async () => {
  const lease = await cluster.peer.lease({ ttlMs: 60_000, keepAlive: false });
  const renewing = begin('lease', 'keep-alive', `${lease.id}`);
  await renewing.saw(`renewed ${lease.id} for 60000ms\n`);
  renewing.child.kill('SIGINT');
  expect((await renewing.ended).code).toBe(130);
  expect((await cluster.peer.leases()).map(({ id }) => id)).toContain(lease.id);
});

test.skipIf(lacks('signals', 'shell'))(
  'durations above the limit of a Node.js timer do not expire at once',
  async () => {
    const id = (await run(cluster.env, ['lease', 'grant', '100d'])).out.trim();
    const renewing = begin('lease', 'keep-alive', id);
    const holder = begin('lock', 'long');
    await Promise.all([renewing.saw('renewed'), holder.saw('\n')]);
    const waiter = begin('lock', 'long', '--wait', '30d', 'echo', 'acquired');
    const queued = async () => (await cluster.peer.range({ prefix: '~recipes/mutex/long/' })).entries.length;
    await expect.poll(queued, { timeout: 60_000 }).toBe(2);
    holder.child.kill('SIGINT');
    expect(await waiter.ended).toEqual({ code: 0, out: 'acquired\n', err: '' });
    renewing.child.kill('SIGINT');
    expect(await renewing.ended).toEqual({ code: 130, out: `renewed ${id} for 8640000000ms\n`, err: '' });
  },
);

test('exits with 0 if the reader closes the pipe early', async () => {
  const value = 'x'.repeat(100_000);
  for (let i = 0; i < 30; i++) await cluster.peer.put(`long/${i}`, value);
  const { child, ended } = begin('range', '--prefix', 'long/');
  child.stdout.once('data', () => child.stdout.destroy());
  expect(await ended).toMatchObject({ code: 0, err: '' });
});

test('--secret-file authenticates, and a wrong secret or missing permission exits with 3', async () => {
  const { COTERIE_SECRET: secret, ...env } = cluster.env;
  const file = path.join(folder, 'secret');
  fs.writeFileSync(file, `${secret}\n`);
  expect((await run(env, ['put', 'open/door', 'v', '--secret-file', file])).code).toBe(0);
  const wrong = await run({ ...env, COTERIE_SECRET: 'another secret than theirs' }, ['get', 'open/door']);
  expect(wrong).toMatchObject({ code: 3, err: expect.stringMatching(/^ERR_UNAUTHENTICATED: .*COTERIE_SECRET.*\n$/) });
  fs.writeFileSync(file, 'what one client knows');
  const reader = ['--name', 'reader', '--secret-file', file];
  expect(await run(env, ['get', 'open/door', ...reader])).toMatchObject({ code: 0, out: 'v' });
  const refused = await run(env, [...reader, 'put', 'open/door', 'w']);
  expect(refused).toMatchObject({ code: 3, err: expect.stringMatching(/^ERR_PERMISSION: .*--name.*\n$/) });
});
