import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { BlockList } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CoterieError } from '@coterie/errors';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { failure, type Process } from '../world.js';
import { all, cipher, publish, scene } from './scene.js';

async function temporaryDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'coterie-config-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  return directory;
}

/** Makes the reads of a process fail as they do without a quorum. @returns the function that ends the outage */
function loseQuorum(world: ReturnType<typeof scene>['world']): () => void {
  const refuse = () => Promise.reject(new CoterieError('ERR_NO_LEADER', { message: 'no leader' }));
  const spies = [vi.spyOn(world.engine, 'get'), vi.spyOn(world.engine, 'range')];
  for (const spy of spies) spy.mockImplementation(refuse);
  return () => spies.forEach((spy) => spy.mockRestore());
}

describe('following', () => {
  it('starts empty, and calls the listeners of changed keys only', async () => {
    const { world, editor, follower } = scene();
    const client = await follower.client();
    expect([client.release, client.stale, client.get('a', 7)]).toEqual([undefined, false, 7]);
    const calls: unknown[] = [];
    const subscription = client.on('a', (value, old, release) => calls.push([value, old, release?.version]));
    await publish(editor, { a: { x: 1, y: 2 } });
    await publish(editor, { a: { x: 1, y: 2 }, b: false });
    await (await editor.draft()).delete('a').publish({ author: 'ann' });
    await world.settle();
    subscription.close();
    await publish(editor, { a: 0 });
    await world.settle();
    expect(calls).toEqual([
      [{ x: 1, y: 2 }, undefined, 1],
      [undefined, { x: 1, y: 2 }, 3],
    ]);
    expect([client.get('a', 7), client.get('b', true)]).toEqual([0, false]);
  });

  class Hidden {
    readonly #text: string;
    constructor(text: string) {
      this.#text = text;
    }
    read(): string {
      return this.#text;
    }
  }
  const blockListOf = (address: string): BlockList => {
    const list = new BlockList();
    list.addAddress(address);
    return list;
  };
  const schemaOf = (convert: (input: Record<string, string>) => Record<string, unknown>) => ({
    '~standard': {
      version: 1 as const,
      vendor: 'test',
      validate: (input: unknown) => ({ value: convert(input as Record<string, string>) }),
    },
  });

  it.each<[string, (text: string) => unknown, boolean]>([
    ['a BlockList', blockListOf, false],
    ['private fields', (text) => new Hidden(text), false],
    ['a nested instance', (text) => ({ list: [new Map([[1, new Hidden(text)]])] }), false],
    ['a hidden property', (text) => Object.defineProperty({}, 'text', { value: text }), false],
    ['a Map', (text) => new Map([[text, 1]]), true],
    ['a Set', (text) => new Set([text]), true],
    ['a Date', (text) => new Date(Number(text.at(-1))), true],
    ['a URL', (text) => new URL(`http://${text}`), true],
    ['a RegExp', (text) => new RegExp(text), true],
    ['a Buffer', (text) => Buffer.from(text), true],
  ])('reports the changes of an item that the schema turns into %s', async (_, convert, comparable) => {
    const { world, b, configOf, editor } = scene();
    await publish(editor, { host: '10.0.0.1' });
    const schema = schemaOf(({ host }) => ({ host: convert(host!), renamed: convert(host!), limit: 3 }));
    const client = await configOf(b).namespace('app', { schema }).client();
    const calls = { host: [] as unknown[], renamed: [] as unknown[], limit: [] as unknown[] };
    for (const [key, seen] of Object.entries(calls))
      client.on(key, (_now, _old, release) => seen.push(release?.version));
    await publish(editor, { host: '10.0.0.2' });
    await publish(editor, { other: 1 });
    await editor.rollback({ to: 3, author: 'ann' });
    await world.settle();
    expect(calls).toEqual({ host: [2], renamed: comparable ? [2] : [2, 3], limit: [] });
  });

  it('reports an instance whose visible state depends on another item', async () => {
    const { world, b, configOf, editor } = scene();
    await publish(editor, { db: 'a', port: '1' });
    const schema = schemaOf(({ db, port }) => ({ db: Object.assign(new Hidden(db!), { port }) }));
    const changed = vi.fn();
    (await configOf(b).namespace('app', { schema }).client()).on('db', changed);
    await publish(editor, { port: '2' });
    await world.settle();
    expect(changed).toHaveBeenCalledOnce();
  });

  it('reports a function that depends on another item', async () => {
    const { world, b, configOf, editor } = scene();
    await publish(editor, { allow: 'bob', nested: '', deny: '' });
    const schema = schemaOf(({ deny }) => ({ allow: () => deny, nested: [{ may: () => deny }] }));
    const client = await configOf(b).namespace('app', { schema }).client();
    const changed = vi.fn();
    for (const key of ['allow', 'nested']) client.on(key, changed);
    await publish(editor, { deny: 'bob' });
    await world.settle();
    expect(changed).toHaveBeenCalledTimes(2);
  });

  it('treats a new order of keys as a change, with the same hash', async () => {
    const { world, b, configOf, editor, follower } = scene();
    const first = await publish(editor, { routes: [{ x: 1, y: 2 }] });
    const schema = schemaOf(({ routes }) => ({ table: new Hidden(JSON.stringify(routes)) }));
    const changed = vi.fn();
    const client = await follower.client();
    client.on('routes', changed);
    (await configOf(b).namespace('app', { schema }).client()).on('table', changed);
    const second = await (await editor.draft()).replace({ routes: [{ y: 2, x: 1 }] }).publish({ author: 'ann' });
    await world.settle();
    expect(JSON.stringify(client.get('routes'))).toBe('[{"y":2,"x":1}]');
    expect(await editor.diff(1, 2)).toMatchObject([{ key: 'routes', type: 'changed' }]);
    expect([changed.mock.calls.length, second.hash]).toEqual([2, first.hash]);
  });

  it.each([false, true])('does not start a new handle on a removed release (the watch lags: %s)', async (lags) => {
    const { world, b, configOf, editor, follower, store } = scene();
    const directory = await temporaryDirectory();
    await publish(editor, { n: 1 });
    const running = await follower.client({ report: false });
    b.cut = lags;
    await store.delete({ prefix: '~config/' });
    await world.settle();
    const open = (opts = {}) =>
      configOf(b)
        .namespace('app')
        .client({ report: false, ...opts });
    const opening = Promise.all([open(), open({ fallbackFile: join(directory, 'app.json') })]);
    await world.settle();
    b.cut = false;
    expect([running, ...(await opening)].map((client) => client.get('n'))).toEqual([1, undefined, undefined]);
    expect(await readdir(directory)).toEqual([]);
  });

  it('opens a burst of clients over several event-loop iterations', async () => {
    const { follower } = scene();
    let opened = 0;
    const opening = Array.from({ length: 200 }, () => follower.client({ report: false }).then(() => opened++));
    for (let microtasks = 0; microtasks < 5_000; microtasks++) await Promise.resolve();
    expect(opened).toBeLessThan(100);
    await Promise.all(opening);
  });

  it('reads nothing for each idle client', async () => {
    const { world, follower } = scene();
    await Promise.all(Array.from({ length: 20 }, () => follower.client()));
    const get = vi.spyOn(world.engine, 'get');
    await world.pass(11_000);
    expect(get.mock.calls.length).toBeLessThan(5);
  });

  it('shares one watch among handles with the same options', async () => {
    const { world, b, configOf, editor } = scene();
    await publish(editor, { a: '1' });
    const open = (opts = {}) => configOf(b).namespace('app', opts).client({ report: false });
    const [first, second] = [await open(), await open()];
    expect(b.openWatches).toBe(1);
    const converting = await open({ schema: schemaOf(({ a }) => ({ a: Number(a) })) });
    await first.close();
    await publish(editor, { a: '2' });
    await world.settle();
    expect([second.get('a'), converting.get('a')]).toEqual(['2', 2]);
    await Promise.all([second.close(), converting.close()]);
    await world.settle();
    expect(b.openWatches).toBe(0);
  });

  it('misses no release that is published while it opens or starts to listen', async () => {
    const { editor, follower } = scene();
    for (let n = 1; n <= 60; n++) {
      const publishing = publish(editor, { n });
      for (let delay = 0; delay < 3 * n; delay++) await Promise.resolve();
      const client = await follower.client({ report: false });
      expect(client.get('n', 0)).toBeGreaterThanOrEqual(n - 1);
      for await (const release of client.changes()) if (release.items.n === n) break;
      await Promise.all([publishing, client.close()]);
    }
  });

  it('starts with the latest release although the shared watch lags', async () => {
    const { world, b, editor, follower } = scene();
    await follower.client();
    b.cut = true;
    await publish(editor, { n: 1 });
    const opening = follower.client({ report: false }).then((client) => client.get('n'));
    await world.settle();
    b.cut = false;
    expect(await opening).toBe(1);
  });

  it('never shows half of a release, and lets a slow reader skip to the newest', async () => {
    const { world, editor, follower } = scene();
    await publish(editor, { a: 0, b: 0 });
    const client = await follower.client();
    const seen: unknown[] = [];
    client.on('a', (a) => seen.push([a, client.get('b'), client.release?.items.b]));
    const changes = client.changes();
    expect((await changes.next()).value.version).toBe(1);
    for (const n of [1, 2, 3]) await publish(editor, { a: n, b: n });
    await world.settle();
    expect(seen).toEqual([1, 2, 3].map((n) => [n, n, n]));
    expect((await changes.next()).value.version).toBe(4);
  });

  it('isolates listeners that throw or reject, and does not call them again', async () => {
    const { world, editor, follower, logs } = scene();
    const client = await follower.client();
    const throwing = vi.fn(() => {
      throw new Error('thrown');
    });
    const healthy = vi.fn();
    for (const fn of [throwing, () => Promise.reject(new Error('rejected')), healthy]) client.on('n', fn);
    for (const n of [1, 2]) await publish(editor, { n });
    await world.pass(6_000);
    expect([throwing.mock.calls.length, healthy.mock.calls.length]).toEqual([2, 2]);
    expect(logs.filter((line) => line.includes("a listener for 'n'"))).toHaveLength(4);
  });

  it.each(['client', 'store'])('ends its iterators and timers when the %s closes', async (which) => {
    const { world, b, editor, follower } = scene();
    await publish(editor, { n: 1 });
    const client = await follower.client({ report: false });
    const releases = all(client.changes());
    await world.settle();
    await (which === 'client' ? client.close() : b.close());
    expect(await releases).toHaveLength(1);
    await publish(editor, { n: 2 });
    await world.settle();
    expect([client.get('n'), client.stale, b.clock.timers.size]).toEqual([1, true, 0]);
  });

  it('serves a view and many clients from one watch', async () => {
    const { world, b, editor, follower } = scene();
    const view = await follower.follow();
    const clients = await Promise.all([1, 2, 3].map(() => follower.client({ report: false })));
    const notified = vi.fn();
    view.subscribe(notified);
    await publish(editor, { n: 1 });
    await world.settle();
    expect([b.watchBatches, notified.mock.calls.length, view.sequence]).toEqual([1, 1, 1]);
    for (const client of clients) expect(client.release).toBe(view.resolve().release);
    await view.close();
    expect([notified.mock.calls.length, view.closed]).toEqual([2, true]);
  });
});

describe('recovery', () => {
  it.each<[string, (process: Process) => void]>([
    ['breaks', (process) => (process.watchesBreak = 3)],
    ['ends', (process) => (process.watchesEnd = true)],
    ['is silent', (process) => (process.cut = true)],
  ])('catches up after compaction when its watch %s', async (_, disturb) => {
    const { world, b, editor, follower, store } = scene();
    const client = await follower.client({ report: false });
    disturb(b);
    for (const n of [1, 2, 3]) await publish(editor, { n });
    await store.compact((await store.put('other', '')).revision);
    await world.pass(1_000);
    b.cut = false;
    await world.pass(5_000);
    expect([client.get('n'), client.stale]).toEqual([3, false]);
  });

  it('is stale while there is no quorum', async () => {
    const { world, editor, follower } = scene();
    await publish(editor, { n: 1 });
    const client = await follower.client({ report: false });
    const restore = loseQuorum(world);
    await world.pass(5_000);
    expect([client.get('n'), client.stale]).toEqual([1, true]);
    expect((await failure(follower.client())).code).toBe('ERR_NO_LEADER');
    restore();
    await world.pass(5_000);
    expect(client.stale).toBe(false);
  });

  it('opens fresh right after an outage, without waiting for the next check', async () => {
    const { world, follower } = scene();
    await follower.client({ report: false });
    const restore = loseQuorum(world);
    await world.pass(5_000);
    restore();
    expect((await follower.client({ report: false })).stale).toBe(false);
  });

  it('keeps its release when all keys are deleted, and follows a namespace that starts over', async () => {
    const { world, editor, follower, store, logs } = scene();
    for (const n of [1, 2]) await publish(editor, { n });
    const client = await follower.client();
    await store.delete({ all: true });
    await world.pass(10_500);
    expect([client.get('n'), client.stale]).toEqual([2, true]);
    expect(logs.filter((line) => line.includes('was deleted'))).toHaveLength(1);
    expect(await editor.instances()).toMatchObject([{ version: 2, stale: true }]);
    await publish(editor, { n: 'new' });
    await world.settle();
    expect([client.get('n'), client.release?.version, client.stale]).toEqual(['new', 1, false]);
  });

  it('keeps its release when the head is overwritten with garbage', async () => {
    const { world, editor, follower, store } = scene();
    await publish(editor, { n: 1 });
    const client = await follower.client();
    await store.put('~config/app/head', '{"format":1}');
    await world.pass(500);
    expect([client.get('n'), client.stale]).toEqual([1, true]);
    expect((await failure(follower.client())).code).toBe('ERR_CORRUPT');
    await store.delete('~config/app/head');
    await editor.rollback({ to: 1, author: 'ann' });
    await world.pass(2_000);
    expect([client.release?.version, client.stale]).toEqual([2, false]);
  });
});

describe('the last-good file', () => {
  it('starts a client without a quorum, stale until the store answers', async () => {
    const { world, editor, follower } = scene({ cipher });
    const directory = await temporaryDirectory();
    const fallbackFile = join(directory, 'new', 'app.json');
    const first = await follower.client({ fallbackFile });
    await (await editor.draft()).set('n', 1).setSecret('password', 'hunter2').publish({ author: 'ann' });
    await world.settle();
    await first.close();
    expect(await readFile(fallbackFile, 'utf8')).not.toContain('hunter2');
    if (!lacks('permissions')) expect((await stat(fallbackFile)).mode & 0o777).toBe(0o600);
    expect(await readdir(join(directory, 'new'))).toEqual(['app.json']);
    await publish(editor, { n: 2 });

    const restore = loseQuorum(world);
    await using client = await follower.client({ fallbackFile });
    expect([client.get('n'), client.get('password'), client.stale]).toEqual([1, 'hunter2', true]);
    const listener = vi.fn();
    client.on('n', listener);
    restore();
    await world.pass(2_000);
    expect([client.get('n'), client.stale, listener.mock.calls.length]).toEqual([2, false, 1]);
  });

  it.each<[string, (text: string) => string]>([
    ['truncated', (text) => text.slice(0, 50)],
    ['edited', (text) => text.replace('ann', 'eve')],
    ['from another namespace', (text) => text.replace('"app"', '"other"')],
  ])('is ignored if it is %s', async (_, change) => {
    const { world, editor, follower, logs } = scene();
    const fallbackFile = join(await temporaryDirectory(), 'app.json');
    await publish(editor, { n: 1 });
    await (await follower.client({ fallbackFile })).close();
    await writeFile(fallbackFile, change(await readFile(fallbackFile, 'utf8')));
    loseQuorum(world);
    expect((await failure(follower.client({ fallbackFile }))).code).toBe('ERR_NO_LEADER');
    expect(logs.join()).toContain('ignoring the last-good file');
  });

  it.each(['running', 'stopped'])(
    'forgets a gray without a main release that ends while the client is %s',
    async (state) => {
      const { world, editor, follower } = scene();
      const directory = await temporaryDirectory();
      const fallbackFile = join(directory, 'app.json');
      const draft = (await editor.draft()).set('bad', true);
      const gray = await editor.gray.start({ name: 'first', draft, rules: [{ percent: 100 }], author: 'ann' });
      const first = await follower.client({ fallbackFile });
      if (state === 'stopped') await first.close();
      await gray.abandon();
      await world.settle();
      await first.close();
      expect(await readdir(directory)).toEqual(state === 'stopped' ? ['app.json'] : []);
      await using client = await follower.client({ fallbackFile });
      expect([client.get('bad'), client.stale, await readdir(directory)]).toEqual([undefined, false, []]);
    },
  );

  describe('of several workers', () => {
    const zones = ['eu', 'us', 'other'];

    /** The first two zones have a gray each. */
    async function writtenIn(zone: string, hasMain = true) {
      const { world, editor, follower } = scene();
      const fallbackFile = join(await temporaryDirectory(), 'app.json');
      const open = (zone: string) => follower.client({ fallbackFile, labels: { zone } });
      if (hasMain) await publish(editor, { n: 'main' });
      const writer = await open(zone);
      for (const name of zones.slice(0, 2)) {
        const draft = (await editor.draft()).set('n', name);
        await editor.gray.start({ name, draft, rules: [{ labels: { zone: name } }], author: 'ann' });
      }
      await world.settle();
      await writer.close();
      loseQuorum(world);
      const start = async (zone: string) => {
        await using client = await open(zone);
        return client.get('n');
      };
      const edit = async (change: (text: string) => string) =>
        writeFile(fallbackFile, change(await readFile(fallbackFile, 'utf8')));
      return { start, edit };
    }

    it.each(zones)('starts each on its own release, if the worker in %s wrote it', async (writer) => {
      const { start } = await writtenIn(writer);
      for (const zone of zones) expect(await start(zone)).toBe(zone === 'other' ? 'main' : zone);
    });

    it('does not start one that has no release', async () => {
      const { start } = await writtenIn('eu', false);
      expect([await start('us'), (await failure(start('other'))).code]).toEqual(['us', 'ERR_NO_LEADER']);
    });

    it('is ignored if a rule is damaged', async () => {
      const { start, edit } = await writtenIn('eu');
      await edit((text) => text.replace('"zone":"us"', '"zone":"other"'));
      expect((await failure(start('other'))).code).toBe('ERR_NO_LEADER');
    });

    it('is usable with only the fields that 0.5.0 writes', async () => {
      const { start, edit } = await writtenIn('eu');
      await edit((text) => JSON.stringify(JSON.parse(text), ['format', 'namespace', 'checksum', 'release']));
      expect(await start('eu')).toBe('eu');
    });
  });

  it('does not stop the client if it cannot be written', async () => {
    const { editor, follower, logs } = scene();
    await publish(editor, { n: 1 });
    await using client = await follower.client({ fallbackFile: await temporaryDirectory() });
    expect(client.get('n')).toBe(1);
    expect(logs.join()).toContain('cannot write the last-good file');
  });
});
