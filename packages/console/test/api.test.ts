import { openPeer, type Peer } from '@coterie/peer';
import { createConfig } from '@coterie/recipes';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { valueOf } from '../src/api/bytes-as-text.js';
import { latencyOf } from '../src/api/recorder.js';
import { visit, type Visitor } from './served-console.js';

let peer: Peer;
let page: Visitor;
beforeEach(async () => {
  peer = await openPeer({ name: 'a', cluster: { id: 'test', solo: true } });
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

it('lists recipes whose records were damaged by hand', async () => {
  await peer.put('~recipes/service/s/1', '{"id":{},"address":7}');
  await peer.put('~recipes/service/s/2', 'not JSON');
  await peer.put('~recipes/semaphore/m/1.1', '{"permits":"x"}');
  await peer.put('~recipes/cron/j/state', '{"expression":"never","running":[null]}');
  await peer.put('~config/n/head', '[]');
  expect((await page.read('instances', { service: 's' })).items).toMatchObject([{ id: '{}' }]);
  for (const name of ['services', 'locks', 'jobs', 'namespaces'] as const)
    expect((await page.read(name)).items).toHaveLength(1);
});

describe('configuration', () => {
  const place = { namespace: 'pay', expect: 0 };

  it('sets a secret, and never returns it', async () => {
    const cipher = { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } };
    const editor = await visit(peer, { open: true, config: { cipher } });
    const draft = { ...place, edits: [{ key: 'token', secret: 'hunter2' }] };
    const replies = [await editor.call('preview', draft), await editor.call('publish', draft)];
    for (const name of ['namespace', 'items', 'releases', 'diff', 'audit'])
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
