import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { openStore, restoreStore } from '@coterie/mvcc';
import { describe, expect, test } from 'vitest';
import * as coterie from '../../src/index.js';
import { CoterieRateLimitStore } from '../../src/rate-limit.js';
import { collectWarnings, kinds, lacking, Site, type Handle, type Kind } from './handles.js';

const failure = (code: string) => ({ code });
const first = async <T>(items: AsyncIterable<T>) => {
  for await (const item of items) return item;
  return undefined;
};
const has = (kind: Kind, member: string) => lacking[member]?.includes(kind) !== true;

/** The cases, by the members that they cover. They run in this order on one handle, of one of two members. */
const cases: Record<string, (kv: Handle, site: Site, kind: Kind) => unknown> = {
  async 'name ready'(kv, site) {
    await kv.ready();
    expect(kv.name).toBe(site.names[0]);
  },
  async 'put get getMany range iterate history'(kv) {
    const { revision } = await kv.put('k', 'v');
    const entry = { key: 'k', value: 'v', modRevision: revision };
    expect([await kv.get('k'), await first(kv.iterate({ all: true }))]).toMatchObject([entry, entry]);
    expect((await kv.range({ all: true })).entries).toMatchObject([entry]);
    expect(JSON.stringify(await kv.getMany(['k']))).toContain('"value":"v"');
    expect(await first(kv.history('k'))).toMatchObject({ entry });
  },
  async 'add update txn op cmp delete compact'(kv) {
    await kv.add('n', 2);
    const { revision } = await kv.update('n', (n) => `${n}0`);
    const done = await kv.txn({ compare: [kv.cmp.value('n', '==', '20')], success: [kv.op.put('n', '0')] });
    expect([done.succeeded, (await kv.delete('n')).deleted]).toEqual([true, 1]);
    await kv.compact(done.revision);
    await expect(kv.get('n', { revision })).rejects.toMatchObject(failure('ERR_COMPACTED'));
  },
  async 'watch namespace withEncoding'(kv) {
    await using watch = kv.watch('in/json');
    await watch.ready;
    await kv.namespace('in/').withEncoding<number[]>({ value: 'json' }).put('json', [1]);
    expect((await first(watch))?.events).toMatchObject([{ entry: { value: '[1]' } }]);
  },
  async 'lease attachLease leases expire ttl'(kv) {
    const { id } = await kv.lease({ ttlMs: 60_000 });
    expect([await kv.attachLease(id), ...(await kv.leases())]).toMatchObject([{ id }, { id }]);
    await kv.expire('k', { ttlMs: 60_000 });
    expect(await kv.ttl('k')).toBeGreaterThan(30_000);
  },
  async 'publish subscribe subscribers'(kv) {
    const values: string[] = [];
    await kv.subscribe('c', ({ value }) => values.push(value));
    await kv.publish('c', 'v');
    await expect.poll(() => values, { timeout: 20_000 }).toEqual(['v']);
    await expect.poll(() => kv.subscribers('c'), { timeout: 20_000 }).toEqual([{ channel: 'c', count: 1 }]);
  },
  'ref unref': (kv) => expect(kv.unref().ref()).toBe(kv),
  peer: (kv, _, kind) => expect(kv.peer !== undefined).toBe(kind === 'shared host'),
  async 'status members transferLeadership'(kv, { names }) {
    await kv.transferLeadership({ to: names[0] });
    await expect.poll(() => kv.status(), { timeout: 20_000 }).toMatchObject({ state: 'ready', leader: names[0] });
    expect((await kv.members.list()).map(({ name }) => name)).toEqual(names);
  },
  async statusChanges(kv, { names }) {
    const stop = new AbortController();
    const leaders = new Set<unknown>();
    for await (const { leader } of kv.statusChanges({ signal: stop.signal })) {
      if (leaders.size === 0) await kv.transferLeadership({ to: names[1] });
      if (leaders.add(leader).has(names[1])) stop.abort();
    }
    expect([...leaders].filter(Boolean)).toEqual(names);
  },
  async quotas(kv) {
    await kv.quotas.set({ prefix: 'ü/', bytes: 100 });
    expect(await kv.quotas.list()).toMatchObject([{ prefix: '' }, { prefix: 'ü/', bytes: 100 }]);
    await kv.quotas.remove({ prefix: 'ü/' });
    expect(await kv.quotas.list()).toHaveLength(1);
    await expect(kv.quotas.set({ bytes: -1 })).rejects.toMatchObject(failure('ERR_INVALID_ARGUMENT'));
  },
  async backup(kv, { dir }) {
    const { revision } = await kv.put('large', 'x'.repeat(500_000));
    const report = await kv.backup(fs.createWriteStream(`${dir}/backup`));
    expect(report).toEqual({ revision, bytes: fs.statSync(`${dir}/backup`).size });
    await restoreStore(fs.createReadStream(`${dir}/backup`), { dir: `${dir}/restored` });
    await using restored = await openStore({ dir: `${dir}/restored` });
    expect((await restored.get('large'))?.value).toHaveLength(500_000);
  },
  diagnostics: async (kv) => expect((await kv.diagnostics()).stateHash.index).toBeGreaterThan(0),
  async metrics(kv, site) {
    const server = site.keep(createServer(coterie.createHttpHandler(kv)).listen(0, '127.0.0.1'));
    await once(server, 'listening');
    const get = async (route: string) =>
      (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/${route}`)).text();
    await expect.poll(() => Promise.all(['livez', 'readyz'].map(get)), { timeout: 20_000 }).toEqual(['ok\n', 'ok\n']);
    expect(await get('metrics')).toContain(`coterie_has_leader{cluster_id="handles",peer="${kv.name}"} 1`);
  },
  async 'close onClose'(kv, _, kind) {
    const calls = Object.entries({
      get: (opts: object) => kv.get('k', opts),
      put: (opts: object) => kv.put('k', 'v', opts),
      publish: (opts: object) => kv.publish('c', 'v', opts),
      subscribe: (opts: object) => kv.subscribe('c', () => undefined, opts),
      subscribers: (opts: object) => kv.subscribers('c', opts),
      ready: (opts: object) => kv.ready(opts),
      quotas: (opts: object) => kv.quotas.set({ bytes: 1e9 }, opts),
      backup: (opts: object) => kv.backup(new PassThrough().resume(), opts),
    }).filter(([name]) => has(kind, name));
    const expectAll = async (opts: object, code: string) => {
      for (const [name, call] of calls) await expect(call(opts), name).rejects.toMatchObject(failure(code));
    };
    await expectAll({ signal: AbortSignal.abort() }, 'ERR_ABORTED');
    await expectAll({ timeoutMs: 'soon' }, 'ERR_INVALID_ARGUMENT');
    let inHook: unknown[] = [];
    kv.onClose(async () => (inHook = await Promise.all(calls.map(([, call]) => call({})))));
    await kv.close();
    expect(inHook).toHaveLength(calls.length);
    await expectAll({}, 'ERR_CLOSED');
  },
  closed: async (kv) => expect(await kv.closed).toEqual({ reason: 'closed' }),
  async leave(_, site, kind) {
    await site.server?.close();
    const kv = await site.open(kind, { logger: false });
    await kv.ready();
    await kv.leave();
    await expect(kv.get('k')).rejects.toMatchObject(failure('ERR_CLOSED'));
    const { cluster } = site.options(1);
    await using other = await coterie.connect({
      urls: [site.peers[site.names[1]!]!],
      cluster: { id: cluster.id, secret: cluster.secret as string },
    });
    expect(await other.members.list()).toMatchObject([{ name: site.names[1] }]);
  },
};

function membersOf(handle: object): string[] {
  const names = new Set<string>();
  for (let at = handle; at !== Object.prototype; at = Object.getPrototypeOf(at) as object)
    for (const name of Object.getOwnPropertyNames(at)) names.add(name);
  // The last two are protected.
  return [...names].filter((name) => !['constructor', 'lifecycle', 'hold'].includes(name)).sort();
}

describe.each(kinds)('%s', (kind) => {
  test('has exactly the methods that the cases cover, each works, and none warns', async () => {
    using warnings = collectWarnings();
    await using site = await Site.of(2);
    const [kv] = await Promise.all([site.open(kind, { closeTimeoutMs: 10_000 }), site.other(1)]);
    const covered = Object.keys(cases).flatMap((names) => names.split(' '));
    expect(membersOf(kv)).toEqual(covered.filter((name) => has(kind, name)).sort());
    for (const [names, run] of Object.entries(cases)) if (has(kind, names.split(' ')[0]!)) await run(kv, site, kind);
    expect(warnings).toEqual([]);
  });

  test('refuses the options of other calls, and logger: false silences a refund that fails', async () => {
    using warnings = collectWarnings();
    await using site = await Site.of(1);
    const kv = await site.open(kind, { logger: false });
    const opts: object = { prev: true };
    const calls = {
      ...{ ready: () => kv.ready(opts), get: () => kv.get('k', opts), members: () => kv.members.list(opts) },
      ...{ quotas: () => kv.quotas.list(opts), metrics: () => kv.metrics(opts) },
      status: () => kv.status(opts),
      diagnostics: () => kv.diagnostics(opts),
      statusChanges: () => first(kv.statusChanges(opts)),
      transferLeadership: () => kv.transferLeadership({ ...opts, to: site.names[0] }),
      backup: () => kv.backup(new PassThrough().resume(), opts),
      leave: () => kv.leave(opts),
    };
    for (const [name, call] of Object.entries(calls)) {
      // A peer's own status is synchronous, and has no options.
      const hasOptions = name !== 'status' || (kind !== 'peer' && kind !== 'thread');
      if (has(kind, name) && hasOptions) await expect(call(), name).rejects.toMatchObject({ argument: 'prev' });
    }
    const limits = new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' });
    await kv.close();
    await limits.decrement('k');
    await new Promise(setImmediate);
    expect(warnings).toEqual([]);
  });

  const logged: string[] = [];
  const log = (fields: object) => void logged.push(JSON.stringify(fields));
  test.each([
    ['warn once without a logger', undefined],
    ['are silent with logger: false', false],
    ['go only to the logger', { debug: log, info: log, warn: log, error: log }],
  ])('exceptions of handlers and a full quota %s', async (_, logger) => {
    using warnings = collectWarnings();
    await using site = await Site.of(1);
    const kv = await site.open(kind, { logger });
    const runs = { job: 0, run: 0, leader: 0, listener: 0, hook: 0 };
    const bug = (what: keyof typeof runs) => () => {
      throw new Error(`bug in the ${what} (${++runs[what]})`);
    };
    kv.onClose(bug('hook'));
    const queue = coterie.createQueue(kv, { name: 'mail', attempts: 1 });
    queue.process(bug('job'));
    await queue.addBulk([{ data: 'a stored value' }, { data: 'a stored value' }]);
    await coterie.createCron(kv).schedule('report', '* * * * * *', bug('run'));
    void coterie.createElections(kv).election('e').runWhileLeader(bug('leader'), { onError: 'retry' });
    const config = coterie.createConfig(kv).namespace('shop');
    (await config.client()).on('k', bug('listener'));
    await (await config.draft()).set('k', 'a stored value').publish({ author: 'test' });
    await expect.poll(() => runs.job > 1 && runs.run * runs.leader * runs.listener > 0, { timeout: 20_000 }).toBe(true);
    if (kind !== 'store') {
      await (site.server ?? kv).quotas.set({ bytes: 100_000 });
      for (const key of 'ab')
        await expect(kv.put(key, 'a stored value'.repeat(10_000))).rejects.toMatchObject(failure('ERR_NO_SPACE'));
    }
    await kv.close();
    await new Promise(setImmediate);
    const expected = Object.keys(runs).map((what) => new RegExp(`^COTERIE_HANDLER .*bug in the ${what}`));
    if (kind !== 'store') expected.push(/^COTERIE_NO_SPACE .*quota/);
    expect(warnings).toHaveLength(logger === undefined ? expected.length : 0);
    if (logger === undefined) for (const text of expected) expect(warnings).toContainEqual(expect.stringMatching(text));
    if (logger) for (const what of Object.keys(runs)) expect(logged.join()).toContain(`bug in the ${what}`);
    expect(warnings.join()).not.toContain('a stored value');
  });
});

test.each([
  ['shared host', 0],
  ['shared worker', 1],
] as const)('a value of a %s passes through %i sockets', async (kind, count) => {
  await using site = await Site.of(1);
  const sockets: Socket[] = [];
  const accepted = (message: unknown) => void sockets.push((message as { socket: Socket }).socket);
  subscribe('net.server.socket', accepted);
  site.keep({ close: () => unsubscribe('net.server.socket', accepted) });
  await (await site.open(kind)).put('k', 'v'.repeat(100_000));
  expect(sockets.filter(({ bytesRead }) => bytesRead > 100_000)).toHaveLength(count);
});
