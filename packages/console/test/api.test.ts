import fs from 'node:fs';
import { openPeer, type Peer } from '@coterie/peer';
import { createConfig, createLocks, createQueue, createRegistry } from '@coterie/recipes';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { valueOf } from '../src/api/bytes-as-text.js';
import { latencyOf } from '../src/api/recorder.js';
import { visit, type Visitor } from './served-console.js';

const manifest = JSON.parse(fs.readFileSync(new URL('../package.json', import.meta.url), 'utf8')) as {
  version: string;
};
let peer: Peer;
let page: Visitor;
beforeEach(async () => {
  peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'test', solo: true } });
  page = await visit(peer, { open: true });
});
afterEach(() => peer.close());

describe('keys', () => {
  it('lists each key and folder once across pages', async () => {
    const names = Array.from({ length: 60 }, (_, at) => `k${100 + at}${at % 3 === 0 ? '/' : ''}`);
    const keys = names.flatMap((name) => (name.endsWith('/') ? [name, `${name}x`, `${name}y/z`] : [name]));
    await peer.txn({ success: keys.map((key) => peer.op.put(key, 'v')) });
    const first = await page.read('keys');
    const second = await page.read('keys', { from: first.next });
    expect([...first.items, ...second.items].map(({ key }) => key)).toEqual(names);
    expect([first.items.length, second.next]).toEqual([50, undefined]);
  });

  it('round-trips binary keys and values, and text that looks like them', async () => {
    await peer.put('hex:00', 'text');
    await page.act('put', { key: 'hex:00ff', text: 'DE ad\n00', hex: true, ifRevision: 0 });
    const { items } = await page.read('keys');
    expect(items.map(({ key, value }) => [key, value?.text])).toEqual([
      ['hex:00ff', 'dead00'],
      ['hex:6865783a3030', 'text'],
    ]);
    await expect(page.act('put', { key: 'k', text: 'abc', hex: true, ifRevision: 0 })).rejects.toThrow('pairs of hex');
  });

  it.each([
    ['a\r\nb\r\n', false],
    ['\ufeffa\tb\n', false],
    ['a\r\nb\n', true],
    ['a\u001b[0m', true],
  ])('shows %j with hex: %s', (text, hex) => {
    expect(valueOf(Buffer.from(text), 100)).toMatchObject(hex ? { hex } : { hex, text });
  });

  it('keeps the lease on an edit, and ends the history at a compaction', async () => {
    await peer.put('k', '1');
    const { revision } = await peer.put('k', '2', { ttlMs: 60_000 });
    await page.act('put', { key: 'k', text: '3', ifRevision: revision });
    await peer.compact(revision);
    expect((await page.read('key', { key: 'k' })).entry).toMatchObject({
      ...{ value: { text: '3' }, lease: { ttlMs: 60_000 } },
      ...{ history: [{ value: { text: '2' } }], historyEnd: 'compacted' },
    });
  });

  it.each([
    [1, 0, 'created'],
    [21, 20, 'created'],
    [22, 20, 'limit'],
  ])('shows the history of a key that was created again and put %i times', async (puts, shown, historyEnd) => {
    await Promise.all([peer.put('k', 'old'), peer.delete('k')]);
    await Promise.all(Array.from({ length: puts }, (_, at) => peer.put('k', `${at + 1}`)));
    const history = Array.from({ length: shown }, (_, at) => ({ value: { text: `${puts - 1 - at}` } }));
    expect((await page.read('key', { key: 'k' })).entry).toMatchObject({ history, historyEnd });
  });

  it('reports that a watch has skipped changes', async () => {
    const { revision: after } = await page.read('changes');
    await peer.txn({ success: Array.from({ length: 101 }, (_, at) => peer.op.put(`k${at}`, '')) });
    expect(await page.read('changes', { after })).toMatchObject({
      skipped: true,
      revision: after + 1,
      changes: { length: 100 },
    });
  });
});

it('hides the keys of recipes unless the prefix selects them', async () => {
  const keys = ['a', '~config/n', '~other/x', '~recipes/x', 'team/~recipes/x'];
  await peer.txn({ success: keys.map((key) => peer.op.put(key, '')) });
  const shown = async (prefix: string) => (await page.read('keys', { prefix, hide: true })).items.map(({ key }) => key);
  expect(await Promise.all(['', 'team/', '~recipes/'].map(shown))).toEqual([
    ['a', 'team/', '~other/'],
    [],
    ['~recipes/x'],
  ]);
  expect((await page.read('changes', { after: 0, hide: true })).changes.map(({ key }) => key)).toEqual([
    'a',
    '~other/x',
  ]);
});

it("shows a member's version, and its data size and quotas to those who may read them", async () => {
  await peer.put('a/k', 'v');
  await Promise.all([peer.quotas.set({ prefix: 'a/', bytes: 1_000 }), peer.quotas.set({ prefix: 'b/', bytes: 1_000 })]);
  expect((await page.read('cluster')).members).toMatchObject([{ version: manifest.version, liveBytes: 68 }]);
  const limited = await visit(peer, { authenticate: () => ({ name: 'ann', roles: { 'a/': 'read' } }) });
  const { members, quotas } = await limited.read('cluster');
  expect([members[0]?.liveBytes, quotas]).toMatchObject([undefined, [{ prefix: 'a/', bytes: 1_000 }]]);
});

it("shows a lock's age and TTL, and no age for the ticket of an older release", async () => {
  await createLocks(peer, { ttlMs: 60_000 }).mutex('new').acquire();
  await peer.put('~recipes/mutex/old/1.1', '{"member":"b"}', { ttlMs: 30_000 });
  const [current, older] = (await page.read('locks')).items.map(({ holders }) => holders[0]);
  expect([current?.lease?.ttlMs, older?.lease?.ttlMs, older?.ageMs]).toEqual([60_000, 30_000, undefined]);
  expect(current?.ageMs).toBeLessThan(60_000);
});

describe('queues', () => {
  const target = { scope: 'app/', queue: 'mail/é' };

  async function withFailed(ids: readonly string[], data: unknown = { to: 'ann' }) {
    const queue = createQueue(peer.namespace(target.scope), { name: target.queue });
    await queue.addBulk(ids.map((id) => ({ id, data })));
    const worker = queue.process(() => Promise.reject(new Error('bounced')), { concurrency: 16 });
    await expect.poll(async () => (await queue.counts()).failed, { timeout: 20_000 }).toBe(ids.length);
    await worker.close();
    return queue;
  }

  it('are counted, paused and resumed, and their failed jobs retried and removed', async () => {
    const queue = await withFailed(['a/1', 'b', 'c']);
    await queue.add(1, { delayMs: 600_000 });
    const as = (role: 'read' | 'write') =>
      visit(peer, { authenticate: () => ({ name: 'ann', roles: { 'app/': role } }) });
    const [reader, writer] = [await as('read'), await as('write')];
    for (const visitor of [reader, await visit(peer, { open: true, readOnly: true })]) {
      expect((await visitor.read('queues', target)).items).toMatchObject([{ failed: 3, writable: false }]);
      expect((await visitor.read('failed-jobs', target)).writable).toBe(false);
      for (const action of [
        'pause-queue',
        'resume-queue',
        'drain-queue',
        'cancel-job',
        'retry-job',
        'remove-job',
      ] as const)
        await expect(visitor.act(action, { ...target, name: 'b' })).rejects.toThrow(/^403/);
    }
    const [first, second] = (await writer.read('failed-jobs', target)).items;
    expect(first).toMatchObject({ id: 'a/1', attempts: '1', error: 'Error: bounced', data: '{"to":"ann"}' });
    await writer.act('pause-queue', target);
    await writer.act('retry-job', { ...target, name: 'a/1', ref: first!.ref });
    for (const action of ['retry-job', 'remove-job'] as const)
      await expect(writer.act(action, { ...target, name: 'b' })).rejects.toThrow(/^400/);
    await writer.act('remove-job', { ...target, name: 'b', ref: second!.ref });
    for (const action of ['retry-job', 'remove-job'] as const)
      await expect(writer.act(action, { ...target, name: 'b', ref: second!.ref })).rejects.toThrow(/^409/);
    expect((await writer.read('queues', target)).items).toEqual([
      { name: target.queue, waiting: 1, delayed: 1, active: 0, failed: 1, paused: true, writable: true },
    ]);
    await writer.act('resume-queue', target);
    expect(await queue.isPaused()).toBe(false);
    await expect(writer.act('pause-queue', { scope: 'app/' })).rejects.toThrow(/^400/);
  });

  it('list each failed job once across pages, with its data cut', async () => {
    const ids = Array.from({ length: 60 }, (_, at) => `job${100 + at}`);
    await withFailed(ids, 'x'.repeat(10_000));
    const first = await page.read('failed-jobs', target);
    const second = await page.read('failed-jobs', { ...target, from: first.next });
    expect([...first.items, ...second.items].map(({ id }) => id)).toEqual(ids);
    expect([first.items[0]?.data, second.next]).toEqual([`"${'x'.repeat(1_023)}…`, undefined]);
  });

  it('keep the delay of a job that is edited in the key browser', async () => {
    await createQueue(peer, { name: 'q' }).add('old', { delayMs: 600_000 });
    expect((await page.read('keys', { hide: true })).items).toEqual([]);
    const { key, value, modRevision } = (await peer.range({ prefix: '~recipes/queue/' })).entries[0]!;
    await page.act('put', { key, text: value.replace('old', 'new'), ifRevision: modRevision });
    expect((await page.read('key', { key })).entry?.lease?.ttlMs).toBe(600_000);
  });
});

describe('services', () => {
  const instance = { name: 'pay', id: 'a/1', address: '127.0.0.1', port: 80 };
  const target = { service: 'pay', name: 'a/1' };
  const shown = () => expect.poll(async () => (await page.read('instances', target)).items, { timeout: 20_000 });

  it('show why an instance is critical', async () => {
    const fn = () => Promise.reject(new Error('the database is down'));
    await createRegistry(peer).register({ ...instance, checks: [{ type: 'fn', fn }] });
    await shown().toMatchObject([{ status: 'critical', reason: 'fn check: the database is down' }]);
  });

  it('keep an instance in maintenance through its heartbeats, and deregister it for good', async () => {
    const registration = await createRegistry(peer).register(instance);
    await page.act('maintenance', target);
    await expect.poll(() => registration.status, { timeout: 20_000 }).toBe('maintenance');
    await registration.setStatus('passing');
    await shown().toMatchObject([{ status: 'maintenance', held: true, reason: 'set by anonymous' }]);
    await page.act('resume', target);
    await shown().toMatchObject([{ status: 'passing', held: false, reason: '' }]);
    await page.act('deregister', target);
    await shown().toEqual([]);
    const { revision } = await peer.put('before', '');
    await registration.setStatus('passing');
    expect([registration.deregistered, registration.status]).toEqual([true, 'maintenance']);
    await registration.drain();
    expect((await peer.put('after', '')).revision).toBe(revision + 1);
  });

  it('need write access', async () => {
    await peer.put('~recipes/service/pay/a%2F1', '{"id":"a/1","status":"critical","held":false}');
    const viewer = await visit(peer, { authenticate: () => ({ name: 'ann', roles: { '': 'read' } }) });
    await expect(viewer.act('deregister', target)).rejects.toThrow('403');
  });
});

it('shows the next run of a cron job in the zone that is stored with it', async () => {
  await peer.put('~recipes/cron/j/state', '{"expression":"0 3 * * *","zone":"Asia/Tokyo","last":0,"running":[]}');
  const [job] = (await page.read('jobs')).items;
  expect([job!.tz, new Date(job!.nextAt!).getUTCHours()]).toEqual(['Asia/Tokyo', 18]);
});

it('lists recipes whose records were damaged by hand', async () => {
  await peer.put('~recipes/service/s/1', '{"id":{},"address":7}');
  await peer.put('~recipes/service/s/2', 'not JSON');
  await peer.put('~recipes/semaphore/m/1.1', '{"permits":"x"}');
  await peer.put('~recipes/cron/j/state', '{"expression":"never","running":[null]}');
  await peer.put('~config/n/head', '[]');
  expect((await page.read('instances', { service: 's' })).items).toMatchObject([{ id: '{}' }]);
  await peer.put('~recipes/queue/q/failed/a/1', '{"used":{},"failedAt":{"valueOf":1},"error":[1]}');
  expect((await page.read('failed-jobs', { queue: 'q' })).items).toMatchObject([{ id: 'a', failedAt: 0, data: '' }]);
  await peer.put('~recipes/queue/q/waiting/stray', 'not JSON');
  const deep = `{"attempts":1,"backoffMs":[0,0],"used":{},"data":${'['.repeat(50_000)}${']'.repeat(50_000)}}`;
  await peer.put('~recipes/queue/q/waiting/too-deep', deep);
  expect((await page.read('queue-jobs', { queue: 'q', state: 'waiting' })).items).toMatchObject([
    { id: '?stray', data: '"not JSON"' },
    { id: '?too-deep', attempts: '{}' },
  ]);
  for (const name of ['services', 'locks', 'jobs', 'queues', 'namespaces'] as const)
    expect((await page.read(name)).items).toHaveLength(1);
});

describe('configuration', () => {
  const place = { namespace: 'pay', expect: 0 };

  it('sets a secret, and never returns it', async () => {
    const cipher = { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } };
    const editor = await visit(peer, { open: true, config: { cipher } });
    const draft = { ...place, edits: [{ key: 'token', secret: 'hunter2' }] };
    const replies = [await editor.call('preview', draft), await editor.call('publish', draft)];
    for (const name of ['namespace', 'items', 'export', 'releases', 'diff', 'audit'])
      replies.push(await editor.call(name, { ...place, before: 0, after: 1 }));
    expect(replies.filter(({ status, body }) => status !== 200 || body.includes('hunter2'))).toEqual([]);
    expect((await createConfig(peer, { cipher }).namespace('pay').current())?.items['token']).toBe('hunter2');
  });

  it("applies the application's two-person rule, and publishes only the reviewed draft", async () => {
    const as = (name: string) =>
      visit(peer, { authenticate: () => ({ name, roles: { '': 'write' } }), config: () => ({ twoPerson: true }) });
    const [ann, bob] = [await as('ann'), await as('bob')];
    const draft = { ...place, edits: [{ key: 'a', json: '1' }] };
    await expect(ann.act('publish', draft)).rejects.toThrow('two-person');
    await ann.act('save-draft', { ...draft, name: 'd' });
    const { name, at } = (await bob.read('namespace', place)).drafts[0]!;
    await expect(bob.act('publish', { ...place, edits: [], saved: { name, at: at - 1 } })).rejects.toThrow(
      'saved again',
    );
    await bob.act('publish', { ...place, edits: [], saved: { name, at } });
    await expect(page.act('publish', draft)).rejects.toThrow(/409.*is at release 1/);
  });

  it('previews a file as the command line imports it', async () => {
    const cipher = { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } };
    const draft = await createConfig(peer, { cipher }).namespace('pay').draft();
    await draft.set('a', 1).set('b', 2).setSecret('token', 'x').publish({ author: 'ann' });
    const preview = (json: string, merge: boolean) =>
      page.read('preview', { ...place, edits: [], file: { json, merge } });
    expect(await preview('{"a":"1"}', false)).toMatchObject({
      changes: [{ key: 'a' }, { key: 'b', type: 'deleted' }],
      warnings: ["'a' changes from number to string"],
    });
    expect((await preview('{"c":1}', true)).changes).toMatchObject([{ key: 'c', type: 'added' }]);
    await expect(preview('{"token":"y"}', true)).rejects.toThrow('is a secret');
  });

  it('refuses a number that JSON would round', async () => {
    await expect(page.act('publish', { ...place, edits: [{ key: 'id', json: '9007199254740993' }] })).rejects.toThrow(
      'rounding',
    );
  });
});

it('derives the latency from the commits between two readings', () => {
  const reading = (fast: number, slow: number) => ({
    buckets: [
      { le: 0.001, count: fast },
      { le: 0.011, count: fast + slow },
    ],
    ...{ count: fast + slow, sum: fast * 0.001 + slow * 0.006 },
  });
  expect(latencyOf(reading(0, 500), reading(90, 510))).toEqual({
    meanMs: expect.closeTo(1.5),
    p99Ms: expect.closeTo(10),
  });
  expect(latencyOf(reading(1, 1), reading(1, 1))).toEqual({ meanMs: null, p99Ms: null });
});
