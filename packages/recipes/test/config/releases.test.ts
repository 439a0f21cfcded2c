import { describe, expect, it } from 'vitest';
import { configLimits, createConfig } from '../../src/index.js';
import { failure } from '../world.js';
import { all, publish, scene, versions } from './scene.js';

describe('publishing', () => {
  it('creates frozen releases with history and diff', async () => {
    const { editor, follower } = scene();
    expect(await editor.current()).toBeUndefined();
    const list = ['a'];
    const draft = (await editor.draft()).set('timeout', 1).set('list', list);
    list.push('later');
    const first = await draft.publish({ author: 'ann', comment: 'first' });
    expect(first).toMatchObject({ version: 1, author: 'ann', comment: 'first', items: { timeout: 1, list: ['a'] } });
    expect([first, first.items, first.items.list].every(Object.isFrozen)).toBe(true);

    draft.set('timeout', 2).delete('list').set('new', null);
    const changes = [
      { key: 'list', type: 'deleted', secret: false, from: ['a'] },
      { key: 'new', type: 'added', secret: false, to: null },
      { key: 'timeout', type: 'changed', secret: false, from: 1, to: 2 },
    ];
    expect(draft.diff()).toEqual(changes);
    const second = await draft.publish({ author: 'bob' });
    expect(second.baseVersion).toBe(1);
    expect(await follower.diff(1, 2)).toEqual(changes);
    expect(await all(follower.history())).toEqual([second, first]);
    expect(await all(follower.history({ limit: 1 }))).toEqual([await follower.current()]);
    expect(await follower.release(3)).toBeUndefined();
  });

  it('lets exactly one of several concurrent publishers win', async () => {
    const { editor } = scene();
    const drafts = await Promise.all([1, 2, 3].map(async (n) => (await editor.draft()).set('n', n)));
    const results = await Promise.allSettled(drafts.map((draft) => draft.publish({ author: 'ann' })));
    const codes = results.map((result) => (result.status === 'fulfilled' ? 'ok' : result.reason.code));
    expect(codes.sort()).toEqual(['ERR_CONFLICT', 'ERR_CONFLICT', 'ok']);
    expect(await versions(editor)).toEqual([1]);
  });

  it('spreads out the retries of simultaneous rollbacks', async () => {
    const { a, editor: namespace } = scene();
    await publish(namespace, { a: 1 });
    await Promise.all(Array.from({ length: 40 }, (_, n) => namespace.rollback({ to: 1, author: `operator ${n}` })));
    expect(await versions(namespace)).toHaveLength(41);
    expect(a.writes).toBeLessThanOrEqual(81);
  });

  it('pauses before it competes with other processes a third time, until the call is aborted', async () => {
    const { world, b, configOf, editor } = scene();
    await publish(editor, { a: 0 });
    let attempts = 0;
    const authorize = async () => {
      b.clock.ms += 100;
      await publish(editor, { a: ++attempts });
      return true;
    };
    const namespace = configOf(b, { authorize, randomBytes: () => Uint8Array.of(128) }).namespace('app');
    const stop = new AbortController();
    const failed = failure(namespace.rollback({ to: 1, author: 'bob', signal: stop.signal }));
    await world.pass(100);
    expect(attempts).toBe(2);
    await world.pass(300);
    expect(attempts).toBe(3);
    stop.abort();
    expect(await failed).toMatchObject({ code: 'ERR_ABORTED' });
  });

  it('does not mistake a namespace that was removed and published again for the old one', async () => {
    const { world, editor, store } = scene();
    const fill = async (a: number) => {
      const release = await publish(editor, { a });
      const draft = (await editor.draft()).set('b', a);
      await draft.save({ name: 'next', author: 'ann' });
      const grayDraft = (await editor.draft()).set('a', 0);
      const gray = await editor.gray.start({ name: 'g', draft: grayDraft, rules: [{ percent: 1 }], author: 'ann' });
      return { release, draft, gray };
    };
    const old = await fill(1);
    await store.delete({ prefix: '~config/' });
    await world.pass(50);
    const { release } = await fill(2);
    for (const change of [
      () => editor.rollback({ to: 1, author: 'bob', expect: old.release }),
      async () => (await editor.draft()).publish({ author: 'bob', expect: old.release }),
      () => old.draft.save({ name: 'other', author: 'bob' }),
      () => old.draft.publish({ author: 'bob', expect: release }),
      () => old.gray.abandon(),
    ])
      expect(await failure(change())).toMatchObject({ code: 'ERR_CONFLICT' });
    expect(await old.gray.info()).toBeUndefined();
  });

  it('refuses a stale editor with the difference, and rebases on request', async () => {
    const { editor, follower } = scene();
    await publish(editor, { a: 1, b: 1 });
    const stale = (await follower.draft()).set('b', 2);
    const theirs = await publish(editor, { a: 2 });
    expect(await failure(stale.publish({ author: 'bob' }))).toMatchObject({
      code: 'ERR_CONFLICT',
      message: "'app' is at release 2 by 'ann', not 1: 'a' changed",
      diff: [{ key: 'a', from: 1, to: 2 }],
      currentVersion: 2,
      retryable: false,
    });
    expect((await stale.publish({ author: 'bob', expect: theirs })).items).toEqual({ a: 2, b: 2 });
  });

  it.each([['answer-lost'], ['lost'], ['lost', 'answer-lost'], ['answer-lost', 'lost']] as const)(
    'publishes once when the outcome is unknown (%s %s)',
    async (...fates) => {
      const { a, editor } = scene();
      a.fates.push(...fates);
      expect((await publish(editor, { n: 1 })).version).toBe(1);
      a.fates.push(...fates);
      expect((await editor.rollback({ to: 1, author: 'ann' })).version).toBe(2);
      expect(await editor.verifyAudit()).toMatchObject({ ok: true, sequence: 2 });
    },
  );

  it('reports an outcome that stays unknown, and does not duplicate the release on a retry', async () => {
    const { a, editor } = scene();
    const draft = (await editor.draft()).set('n', 1);
    a.fates.push('answer-lost', 'lost', 'lost');
    expect(await failure(draft.publish({ author: 'ann' }))).toMatchObject({ outcome: 'unknown' });
    expect(await failure(draft.publish({ author: 'ann' }))).toMatchObject({ code: 'ERR_CONFLICT' });
    expect(await versions(editor)).toEqual([1]);
  });

  it('keeps the text of strings that look like numbers or booleans', async () => {
    const { editor, follower } = scene();
    const items = { pin: '007', country: 'NO', big: '1e3', json: '{"color":"#fff"}', lone: '\ud800' };
    await publish(editor, items);
    expect((await follower.client()).release?.items).toEqual(items);
  });

  it('treats __proto__ as an ordinary key', async () => {
    const { editor, follower } = scene();
    const json = '{"__proto__":{"__proto__":{"polluted":true}}}';
    await (await editor.draft()).replace(JSON.parse(json)).save({ name: '__proto__', author: 'ann' });
    await (await editor.drafts.open('__proto__')).publish({ author: 'ann' });
    const client = await follower.client();
    expect(JSON.stringify(client.release?.items)).toBe(json);
    expect(Object.keys(client.get('__proto__') as object)).toEqual(['__proto__']);
    expect([client.get('constructor'), client.get('polluted')]).toEqual([undefined, undefined]);
  });

  it('replaces all items, or none if one is invalid', async () => {
    const { editor } = scene();
    await publish(editor, { a: 1, b: 2 });
    const draft = await editor.draft();
    expect(() => draft.replace({ c: 3, d: NaN })).toThrow(/'d' must be JSON data/);
    expect(draft.items).toEqual({ a: 1, b: 2 });
    expect(draft.replace({ b: 2, c: 3 }).items).toEqual({ b: 2, c: 3 });
    expect(draft.diff().map(({ key }) => key)).toEqual(['a', 'c']);
  });
});

describe('rollback', () => {
  it('publishes the first version again as a new release, and keeps the history', async () => {
    const { editor } = scene();
    const first = await publish(editor, { a: 1 });
    await publish(editor, { a: 2, b: 2 });
    await publish(editor, { c: 3 });
    const restored = await editor.rollback({ to: 1, author: 'bob', reason: 'errors' });
    expect(restored).toMatchObject({ version: 4, restores: 1, hash: first.hash, comment: 'errors' });
    expect(restored.items).toEqual({ a: 1 });
    expect(await versions(editor)).toEqual([4, 3, 2, 1]);
    expect((await failure(editor.rollback({ to: 2, author: 'bob', expect: 3 }))).code).toBe('ERR_CONFLICT');
  });

  it('restores a release at the size limit, whatever the length of the reason', async () => {
    const { editor } = scene();
    const { hash } = await publish(editor, { a: 'x'.repeat(512 * 1_024 - 250) });
    await publish(editor, { a: 1 });
    expect(await editor.rollback({ to: 1, author: 'bob', reason: 'r'.repeat(4_096) })).toMatchObject({ hash });
  });

  it('resets new drafts, and warns before a rolled-back change returns', async () => {
    const { editor, logs } = scene();
    await publish(editor, { timeout: 1 });
    await publish(editor, { timeout: 999 });
    const earlier = (await editor.draft()).set('other', true);
    await editor.rollback({ to: 1, author: 'bob' });
    expect((await failure(earlier.publish({ author: 'ann' }))).code).toBe('ERR_CONFLICT');

    const draft = await editor.draft();
    expect(draft.items).toEqual({ timeout: 1 });
    expect(draft.set('timeout', 5).warnings()).toEqual([]);
    expect(draft.set('timeout', 999).warnings()).toMatchObject([{ key: 'timeout' }]);
    expect((await editor.current())?.items).toEqual({ timeout: 1 });
    await draft.publish({ author: 'ann' });
    expect(logs.join()).toContain("brings back the change to 'timeout' from release 2, which 'bob' rolled back");
  });
});

describe('saved drafts', () => {
  it('refuses a save or a publish that would erase the edit of a colleague', async () => {
    const { editor, follower } = scene();
    const mine = (await editor.draft()).set('a', 1);
    await mine.save({ name: 'next', author: 'ann' });
    await (await follower.drafts.open('next')).set('b', 2).save({ author: 'bob' });
    const refusal = { code: 'ERR_CONFLICT', diff: [{ key: 'b', to: 2 }] };
    expect(await failure(mine.save({ author: 'ann' }))).toMatchObject(refusal);
    expect(await failure(mine.publish({ author: 'ann' }))).toMatchObject(refusal);
    expect(await editor.drafts.list()).toMatchObject([{ name: 'next', editor: 'bob', keys: ['a', 'b'] }]);
    expect(await editor.current()).toBeUndefined();

    expect(await editor.drafts.discard('next', { author: 'ann' })).toBe(true);
    expect(await editor.drafts.discard('next', { author: 'ann' })).toBe(false);
  });
});

describe('retention', () => {
  it('keeps the newest releases and those that a gray needs, also for writers without the option', async () => {
    const { a, configOf, editor } = scene();
    await publish(configOf(a, { keep: 2 }).namespace('app'), { n: 1 });
    const draft = (await editor.draft()).set('g', 1);
    const gray = await editor.gray.start({ name: 'g', draft, rules: [{ percent: 1 }], author: 'ann' });
    for (let n = 3; n <= 6; n++) await publish(editor, { n });
    expect(await versions(editor, true)).toEqual([6, 5, 2, 1]);
    await gray.abandon();
    expect(await versions(editor)).toEqual([6, 5]);
    expect((await failure(editor.rollback({ to: 1, author: 'ann' }))).message).toContain('no longer stored');
    expect((await editor.verifyAudit()).ok).toBe(true);
  });

  it('deletes a long history in several changes after keep is lowered', async () => {
    const { a, configOf, editor } = scene();
    for (let n = 0; n < 40; n++) await publish(editor, { n });
    expect(await versions(editor)).toHaveLength(40);
    await publish(configOf(a, { keep: 1 }).namespace('app'), {});
    await publish(editor, {});
    expect(await versions(editor)).toEqual([42]);
  });
});

describe('audit', () => {
  it('records author, time, old and new content in the transaction of the change', async () => {
    const { world, a, configOf, editor, store } = scene();
    await publish(editor, { n: 1 }, 'ann');
    await world.pass(1_000);
    const second = await publish(editor, { n: 2 }, 'bob');
    expect(await all(editor.audit())).toMatchObject([
      { sequence: 1, actor: 'ann', action: 'publish', to: 1, at: second.at - 1_000 },
      { sequence: 2, actor: 'bob', from: 1, to: 2, keys: ['n'], at: second.at },
    ]);
    expect(await all(configOf(a).audit({ namespace: 'app', since: new Date(second.at) }))).toHaveLength(1);
    expect(await all(editor.audit({ reverse: true, limit: 1 }))).toMatchObject([{ actor: 'bob' }]);
    const { entries, revision } = await store.range({ prefix: '~config/' });
    expect(entries.filter(({ modRevision }) => modRevision === revision).map(({ key }) => key)).toEqual([
      '~config/app/audit/000000000002',
      '~config/app/head',
      '~config/app/release/000000000002',
    ]);
  });

  it.each([
    ['audit/000000000002', 'edit', 'entry 2 was altered'],
    ['audit/000000000002', 'delete', 'entry 2 is missing'],
    ['audit/000000000003', 'delete', 'entry 3 is missing'],
    ['release/000000000001', 'edit', 'does not match its audit entry'],
    ['release/000000000001', 'delete', 'was deleted'],
    ['head', 'delete', 'does not match the head'],
  ])('detects tampering with %s (%s)', async (name, how, problem) => {
    const { editor, store } = scene();
    for (const n of [1, 2, 3]) await publish(editor, { n });
    const key = `~config/app/${name}`;
    await (how === 'delete' ? store.delete(key) : store.update(key, (text) => text?.replace('ann', 'eve')));
    expect(await editor.verifyAudit()).toMatchObject({ ok: false, problem: expect.stringContaining(problem) });
  });

  it('detects a rewritten chain with an anchor', async () => {
    const { editor, store } = scene();
    await publish(editor, { n: 1 });
    const anchor = await editor.verifyAudit();
    await publish(editor, { n: 2 });
    expect((await editor.verifyAudit({ anchor })).ok).toBe(true);
    await store.delete({ prefix: '~config/' });
    await publish(editor, { n: 1 }, 'eve');
    expect([(await editor.verifyAudit()).ok, (await editor.verifyAudit({ anchor })).ok]).toEqual([true, false]);
  });

  it('continues the versions and the chain after the head was deleted', async () => {
    const { editor, store } = scene();
    await publish(editor, { n: 1 });
    await store.delete('~config/app/head');
    expect((await editor.rollback({ to: 1, author: 'ann' })).version).toBe(2);
    expect(await editor.verifyAudit()).toMatchObject({ ok: true, sequence: 2 });
  });

  it('can roll back past a deleted main release', async () => {
    const { editor, store } = scene();
    for (const n of [1, 2]) await publish(editor, { n });
    await store.delete('~config/app/release/000000000002');
    expect((await failure(editor.draft())).code).toBe('ERR_CORRUPT');
    await editor.rollback({ to: 1, author: 'ann' });
    expect((await editor.draft()).items).toEqual({ n: 1 });
  });
});

describe('namespaces', () => {
  it('lists names that contain separators, and keeps views of the store apart', async () => {
    const { a, configOf, store } = scene();
    const names = ['a', 'a%2Fb', 'a-b', 'a/b', 'a0', 'ü'];
    for (const name of names) await publish(configOf(a).namespace(name), { name });
    await store.put('~config/stray', '');
    const tenant = createConfig(a.kv.namespace('tenant/').withEncoding({ value: 'json' }));
    await publish(tenant.namespace('a'), { name: 'tenant' });
    expect(await configOf(a).namespaces()).toEqual(names);
    expect(await tenant.namespaces()).toEqual(['a']);
    expect((await tenant.namespace('a').client()).get('name')).toBe('tenant');
    expect(await tenant.namespace('a').instances()).toHaveLength(1);
  });

  it('fits the largest release and the most grays into one write', async () => {
    const { editor } = scene();
    const author = '"'.repeat(configLimits.nameBytes);
    const comment = '\0'.repeat(configLimits.commentBytes);
    const rules = [{ labels: { a: 'x'.repeat(configLimits.rulesBytes - 30) } }];
    const start = async (n: number) =>
      editor.gray.start({ name: `${n}${author}`.slice(0, 256), draft: await editor.draft(), rules, author });
    for (let n = 0; n < configLimits.grays; n++) await start(n);
    expect((await failure(start(99))).code).toBe('ERR_TOO_LARGE');
    const draft = (await editor.draft()).set('big', 'x'.repeat(configLimits.releaseBytes - 62_000));
    for (let n = 0; n < 10; n++) draft.set(`${n}${'\0'.repeat(configLimits.keyBytes - 1)}`, n);
    expect((await draft.publish({ author, comment })).version).toBe(17);
  });
});
