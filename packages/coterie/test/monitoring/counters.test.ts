import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import {
  connect,
  createConfig,
  createCron,
  createLocks,
  createQueue,
  createRegistry,
  openPeer,
} from '../../src/index.js';
import { openSolo, patiently, read } from './readings.js';

test('counters match the operations of a peer', async () => {
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-metrics-'));
  onTestFinished(() => fs.rmSync(dataDir, { recursive: true, maxRetries: 5 }));
  const peer = await openSolo('a', { dataDir });
  for (let i = 0; i < 7; i++) await peer.put(`k${i}`, 'v');
  await peer.delete('k0');
  await peer.quotas.set({ prefix: 'small/', bytes: 100 });
  await expect.poll(async () => (await peer.quotas.list())[1]?.counting, patiently).toBe(false);
  await expect(peer.put('small/a', 'x'.repeat(200))).rejects.toMatchObject({ code: 'ERR_NO_SPACE' });
  await peer.get('k1');
  await peer.get('k2');
  await peer.get('k3', { consistency: 'serializable' });
  await peer.range({ prefix: 'k' });
  await peer.lease({ ttlMs: 600_000 });
  const watch = peer.watch('k1');

  expect(await read(peer, 'proposals_total', { result: 'applied' })).toBe(10);
  expect(await read(peer, 'proposals_total', { result: 'no_space' })).toBe(1);
  expect(await read(peer, 'proposals_total')).toBe(11);
  expect(await read(peer, 'reads_total', { operation: 'get', consistency: 'linearizable' })).toBe(2);
  expect(await read(peer, 'reads_total', { operation: 'get', consistency: 'serializable' })).toBe(1);
  expect(await read(peer, 'reads_total')).toBe(4);
  expect(await read(peer, 'leases')).toBe(1);
  expect(await read(peer, 'watches')).toBe(1);
  expect(await read(peer, 'elections_total')).toBe(1);
  expect(await read(peer, 'leader_changes_total')).toBe(1);
  expect(await read(peer, 'commit_duration_seconds')).toBeGreaterThanOrEqual(10);
  expect(await read(peer, 'wal_fsync_duration_seconds')).toBeGreaterThanOrEqual(10);
  expect(await read(peer, 'quota_used_bytes', { prefix: '' })).toBe(6 * (2 + 1 + 64));
  expect(await read(peer, 'quota_bytes', { prefix: 'small/' })).toBe(100);
  await expect.poll(() => read(peer, 'data_dir_bytes'), patiently).toBeGreaterThan(0);
  await expect.poll(() => read(peer, 'event_loop_delay_seconds'), patiently).toBeGreaterThan(0);
  await watch.close();
  expect(await read(peer, 'watches')).toBe(0);

  const snapshot = await peer.metrics();
  expect(JSON.parse(JSON.stringify(snapshot))).toEqual(snapshot);
  await peer.close();
  expect(await read(peer, 'state', { state: 'closed' })).toBe(1);
  expect(await read(peer, 'is_leader')).toBe(0);
});

test('a member counts its remote clients, their calls and refused connections', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const clients = { app: { secret: 'the secret of the app', roles: { 'app/': 'write' } } } as const;
  const cluster = { id: 'shop', secret: 'the secret of the peers', peers: { a: url } };
  const peer = await openSolo('a', { listen: { port }, cluster, clients });
  const as = (secret: string) => connect({ urls: [url], name: 'app', cluster: { id: 'shop', secret } });
  await using client = await as(clients.app.secret);
  const writes = ['app/1', 'other', 'app/2', 'app/3'].map((key) => client.put(key, 'v'));
  await Promise.allSettled(writes);
  await client.get('app/1');

  expect(await read(peer, 'proposals_total', { result: 'applied' })).toBe(3);
  expect(await read(peer, 'proposals_total', { result: 'permission' })).toBe(1);
  expect(await read(peer, 'reads_total')).toBe(1);
  expect(await read(peer, 'clients')).toBe(1);
  expect(await read(peer, 'connections_refused_total')).toBe(0);
  await expect(as('a wrong secret of an app')).rejects.toMatchObject({ code: 'ERR_UNAUTHENTICATED' });
  expect(await read(peer, 'connections_refused_total')).toBe(1);
});

test('a peer that waits for the others reports its state and its certificate', async () => {
  const fixture = (name: string) =>
    fs.readFileSync(new URL(`../../../transport-ws/test/fixtures/${name}`, import.meta.url));
  const tls = { cert: fixture('localhost-cert.pem'), key: fixture('localhost-key.pem') };
  const [port, other] = [await freePort(), await freePort()];
  const peers = { a: `wss://127.0.0.1:${port}`, b: `wss://127.0.0.1:${other}` };
  await using peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port, tls },
    cluster: { id: 'shop', peers },
  });
  await expect(peer.put('k', 'v', { timeoutMs: 10 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
  await expect(peer.get('k', { timeoutMs: 10 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });

  expect(await read(peer, 'state', { state: 'starting' })).toBe(1);
  expect(await read(peer, 'has_leader')).toBe(0);
  expect(await read(peer, 'proposals_total', { result: 'no_leader' })).toBe(1);
  expect(await read(peer, 'read_failures_total')).toBe(1);
  const expiry = Date.parse(new X509Certificate(tls.cert).validTo) / 1000;
  expect(await read(peer, 'certificate_expiry_timestamp_seconds', { usage: 'listen' })).toBe(expiry);
});

test('lock waits and losses are counted by kind, through any view of the peer', async () => {
  const peer = await openSolo();
  const other = await openSolo('b');
  const locks = createLocks(peer.namespace('app/'));
  const held = await locks.mutex('order/1').acquire();
  await expect(locks.mutex('order/1').acquire({ timeoutMs: 20 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  const waiter = locks.mutex('order/1').acquire();
  await expect.poll(() => read(peer, 'lock_waiters', { kind: 'mutex' }), patiently).toBe(1);
  await held.release();
  const next = await waiter;
  await (await (await locks.rw('table').write()).downgrade()).release();
  expect(await read(peer, 'locks_lost_total')).toBe(0);
  await peer.delete({ prefix: 'app/' });
  await expect.poll(() => next.signal.aborted, patiently).toBe(true);

  expect(await read(peer, 'lock_waits_total', { kind: 'mutex', result: 'ok' })).toBe(2);
  expect(await read(peer, 'lock_waits_total', { kind: 'mutex', result: 'error' })).toBe(1);
  expect(await read(peer, 'lock_wait_duration_seconds', { kind: 'rw' })).toBe(1);
  expect(await read(peer, 'lock_waiters')).toBe(0);
  expect(await read(peer, 'locks_lost_total', { kind: 'mutex' })).toBe(1);
  expect(await read(other, 'lock_waits_total')).toBe(0);
});

test('cron runs are counted by result', async () => {
  const peer = await openSolo();
  const cron = createCron(peer);
  const runs = { good: 0, bad: 0 };
  const good = await cron.schedule('good', '* * * * * *', () => runs.good++);
  const bad = await cron.schedule('bad', '* * * * * *', () => Promise.reject(new Error(`run ${runs.bad++}`)));
  await expect.poll(() => Math.min(runs.good, runs.bad), patiently).toBeGreaterThan(0);
  await Promise.all([good.close(), bad.close()]);

  expect(await read(peer, 'cron_runs_total', { cron_job: 'good', result: 'ok' })).toBe(runs.good);
  expect(await read(peer, 'cron_runs_total', { cron_job: 'bad', result: 'error' })).toBe(runs.bad);
  expect(await read(peer, 'cron_run_duration_seconds')).toBe(runs.good + runs.bad);
  expect(await read(peer, 'locks_lost_total')).toBe(0);
});

test('a cron job is reported while its record is in the future', async () => {
  const peer = await openSolo();
  const cron = createCron(peer);
  await cron.schedule('report', '0 3 * * *', () => undefined);
  const states = peer.withEncoding<object>({ value: 'json' });
  await states.update('~recipes/cron/report/state', (state) => ({ ...state, last: Date.now() + 30 * 86_400_000 }));
  await expect.poll(() => read(peer, 'cron_suspended', { cron_job: 'report' }), patiently).toBe(1);
  await cron.remove('report');
  await expect.poll(() => read(peer, 'cron_suspended'), patiently).toBeUndefined();
});

test('job attempts, failed and lost jobs, and the last counts of a queue are reported', async () => {
  const peer = await openSolo();
  const queue = createQueue<string>(peer.namespace('app/'), { name: 'mail', attempts: 2, backoff: 0 });
  await queue.addBulk([{ data: 'good' }, { data: 'bad' }, { data: 'later', delayMs: 600_000 }]);
  const worker = queue.process(({ data }) => data === 'good' || Promise.reject(new Error(data)));
  await expect.poll(() => read(peer, 'queue_jobs_failed_total', { queue: 'mail' }), patiently).toBe(1);
  await worker.close();
  expect(await read(peer, 'queue_attempts_total', { queue: 'mail', result: 'ok' })).toBe(1);
  expect(await read(peer, 'queue_attempts_total', { queue: 'mail', result: 'error' })).toBe(2);
  expect(await read(peer, 'queue_attempt_duration_seconds', { queue: 'mail' })).toBe(3);
  expect(await read(peer, 'queue_jobs')).toBeUndefined();
  await queue.counts();
  const states = ['waiting', 'delayed', 'active', 'failed'].map((state) => read(peer, 'queue_jobs', { state }));
  expect(await Promise.all(states)).toEqual([0, 1, 0, 1]);
  const backlog = createQueue(peer, { name: 'backlog' });
  await backlog.addBulk([{ data: 1 }, { data: 2 }]);
  await backlog.counts();
  await backlog.counts({ limit: 1 });
  expect(await read(peer, 'queue_jobs', { queue: 'backlog', state: 'waiting' })).toBe(2);

  expect(await read(peer, 'queue_jobs_lost_total')).toBe(0);
  await queue.add('slow');
  let started = false;
  const holder = queue.process(
    ({ signal }) => {
      started = true;
      return once(signal, 'abort');
    },
    { closeTimeoutMs: 0 },
  );
  await expect.poll(() => started, patiently).toBe(true);
  const [running] = (await peer.range({ prefix: 'app/~recipes/queue/mail/running/' })).entries;
  await (await peer.attachLease(running!.lease!)).revoke();
  await expect.poll(() => read(peer, 'queue_jobs_lost_total', { queue: 'mail' }), patiently).toBe(1);
  await holder.close();

  await Promise.all(Array.from({ length: 101 }, (_, i) => createQueue(peer, { name: `q${i}` }).counts()));
  expect(await read(peer, 'queue_attempts_total', { queue: '(other)' })).toBe(0);
  expect(await read(peer, 'queue_jobs', { queue: '(other)' })).toBeUndefined();
});

test('the counts of queues with one name in several namespaces are added up', async () => {
  const peer = await openSolo();
  const emailsIn = (namespace: string) => createQueue(peer.namespace(namespace), { name: 'emails' });
  const waitingAfterCounting = async (...namespaces: string[]) => {
    for (const namespace of namespaces) await emailsIn(namespace).counts();
    return read(peer, 'queue_jobs', { queue: 'emails', state: 'waiting' });
  };
  await emailsIn('eu/').addBulk([{ data: 1 }, { data: 2 }]);
  expect(await waitingAfterCounting('eu/', 'us/')).toBe(2);
  await emailsIn('us/').add(3);
  expect(await waitingAfterCounting('us/', 'eu/', 'us/')).toBe(3);
  await emailsIn('eu/').drain();
  expect(await waitingAfterCounting('eu/')).toBe(1);
  await emailsIn('us/').drain();
  expect(await waitingAfterCounting('us/')).toBe(0);
});

test('service calls are counted, and generated names share one series beyond the limit', async () => {
  const peer = await openSolo();
  const registry = createRegistry(peer);
  await registry.register({ name: 'pay', address: '127.0.0.1', port: 8080 });
  const pay = registry.service('pay');
  await pay.ready();
  await pay.call(() => 'paid');
  await pay.call(() => Promise.reject(new Error('declined')), { fallback: () => 'later' });
  const names = Array.from({ length: 104 }, (_, i) => `tenant-${i}`);
  await Promise.allSettled(names.map((name) => registry.service(name).call(() => 0, { timeoutMs: 1 })));

  expect(await read(peer, 'registry_calls_total', { callee: 'pay', result: 'ok' })).toBe(1);
  expect(await read(peer, 'registry_calls_total', { callee: 'pay', result: 'error' })).toBe(1);
  expect(await read(peer, 'registry_calls_total', { callee: '(other)' })).toBe(5);
  expect((await peer.metrics()).metrics['coterie_registry_call_duration_seconds']!.samples).toHaveLength(101);
});

test('the version of a configuration is reported while it has a client', async () => {
  const peer = await openSolo();
  const payments = createConfig(peer).namespace('pay/prod');
  const draft = await payments.draft();
  await draft.set('timeoutMs', 1).publish({ author: 'ann' });
  const client = await payments.client();
  expect(await read(peer, 'config_version', { config: 'pay/prod' })).toBe(1);
  await draft.set('timeoutMs', 2).publish({ author: 'ann' });
  await expect.poll(() => read(peer, 'config_version'), patiently).toBe(2);
  expect(await read(peer, 'config_stale')).toBe(0);
  await client.close();
  expect(await read(peer, 'config_version')).toBeUndefined();
});

test('the manual lists every metric and every alert', async () => {
  const text = (file: string) => fs.readFileSync(new URL(`../../../../${file}`, import.meta.url), 'utf8');
  const manual = text('docs/operations/monitoring.md');
  const metrics = Object.keys((await (await openSolo()).metrics()).metrics);
  expect(metrics.filter((name) => !manual.includes(`\`${name.slice('coterie_'.length)}\``))).toEqual([]);
  const alerts = text('monitoring/alerts.yml').match(/(?<=alert: )\w+/g)!;
  expect(alerts.filter((name) => !manual.includes(`### ${name}\n`))).toEqual([]);
});
