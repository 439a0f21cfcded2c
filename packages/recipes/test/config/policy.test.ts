import { inspect } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import type { Authorize, ConfigNamespace } from '../../src/index.js';
import { failure } from '../world.js';
import { all, cipher, keys, publish, scene } from './scene.js';

const password = 'correct horse';
const setPassword = async (namespace: ConfigNamespace, value = password) =>
  (await namespace.draft()).setSecret('password', value).publish({ author: 'ann' });

describe('schema', () => {
  const schema = z.object({ port: z.coerce.number().max(65_535), retries: z.number().default(3) });

  it('refuses an invalid release or gray before anything is written', async () => {
    const { a, configOf, dump } = scene();
    const namespace = configOf(a).namespace('app', { schema });
    const draft = (await namespace.draft()).set('port', 70_000);
    const refusal = { code: 'ERR_INVALID_ARGUMENT', issues: [{ path: ['port'] }] };
    expect(await failure(draft.publish({ author: 'ann' }))).toMatchObject(refusal);
    const gray = { name: 'g', draft, rules: [{ percent: 1 }], author: 'ann' };
    expect(await failure(namespace.gray.start(gray))).toMatchObject(refusal);
    expect(await dump()).toBe('[]');
  });

  it('converts text only by a declared type, and keeps clients on the last valid release', async () => {
    const { world, b, configOf, editor } = scene();
    await publish(editor, { port: '0080' });
    const namespace = configOf(b).namespace('app', { schema });
    const client = await namespace.client();
    expect(client.release?.items).toEqual({ port: 80, retries: 3 });
    expect((await namespace.current())?.items).toEqual({ port: '0080' });

    await publish(editor, { port: 'http' });
    await world.pass(300);
    expect([client.get('port'), client.stale]).toEqual([80, true]);
    expect(await editor.instances()).toMatchObject([{ version: 1, problem: expect.stringContaining('release 2') }]);
    expect((await failure(configOf(b).namespace('app', { schema }).client())).code).toBe('ERR_INVALID_ARGUMENT');
    await editor.rollback({ to: 1, author: 'ann' });
    await world.settle();
    expect([client.release?.version, client.stale]).toEqual([3, false]);
  });

  it('keeps an instance on the main release if its gray is invalid', async () => {
    const { world, b, configOf, editor } = scene();
    await publish(editor, { port: 1 });
    const client = await configOf(b)
      .namespace('app', { schema: schema.refine(async () => true) })
      .client();
    const draft = (await editor.draft()).set('port', 'http');
    const gray = await editor.gray.start({ name: 'g', draft, rules: [{ percent: 100 }], author: 'ann' });
    await gray.setPercent(100);
    await world.settle();
    expect([client.get('port'), client.stale]).toEqual([1, true]);
    await gray.abandon();
    await world.settle();
    expect(client.stale).toBe(false);
  });
});

describe('authorize', () => {
  it('is asked about every change', async () => {
    const authorize = vi.fn<Authorize>(async () => true);
    const { editor } = scene({ authorize, cipher });
    await publish(editor, { n: 1 });
    expect(authorize.mock.calls[0]).toMatchObject(['publish', 'ann', 'app', { changes: [{ key: 'n', to: 1 }] }]);
    const by = { author: 'ann' };
    const start = async () =>
      editor.gray.start({ name: 'g', draft: await editor.draft(), rules: [{ percent: 1 }], ...by });
    await (await start()).abandon();
    const gray = await start();
    await gray.setPercent(2);
    await gray.promote();
    await editor.rollback({ to: 1, ...by });
    await editor.rotate(by);
    await (await editor.draft()).save({ name: 'd', ...by });
    await editor.drafts.discard('d', by);
    const asked = authorize.mock.calls.map(([action]) => action);
    expect(asked).toEqual((await all(editor.audit())).map(({ action }) => action));
    expect(new Set(asked).size).toBe(9);
  });

  it.each([() => false, () => undefined, () => Promise.reject(new Error('down'))])(
    'refuses unless the hook returns true (%#)',
    async (hook) => {
      const { editor, dump } = scene({ authorize: hook as Authorize });
      expect((await failure(publish(editor, { n: 1 }))).code).toBe('ERR_PERMISSION');
      expect(await dump()).toBe('[]');
    },
  );

  it('requires a publisher other than the last editor under the two-person rule', async () => {
    const { editor, follower } = scene({ twoPerson: true });
    const denied = async (call: Promise<unknown>) => expect((await failure(call)).code).toBe('ERR_PERMISSION');
    const draft = (await editor.draft()).set('n', 1);
    await denied(draft.publish({ author: 'bob' }));
    await draft.save({ name: 'next', author: 'ann' });
    await denied(draft.publish({ author: 'ann' }));
    await denied(editor.gray.start({ name: 'g', draft, rules: [{ percent: 100 }], author: 'ann' }));
    await denied((await follower.drafts.open('next')).set('n', 2).publish({ author: 'bob' }));
    await (await follower.drafts.open('next')).publish({ author: 'bob' });
    expect((await all(editor.audit())).at(-1)).toMatchObject({ actor: 'bob', editor: 'ann', draft: 'next' });
    expect(await editor.drafts.list()).toEqual([]);
    expect((await (await editor.draft({ author: 'ann' })).set('n', 3).publish({ author: 'bob' })).version).toBe(2);
  });
});

describe('secrets', () => {
  it('reach clients, and appear in no store, audit, diff, error or printed object', async () => {
    const authorize = vi.fn<Authorize>(() => true);
    const { editor, follower, dump, logs } = scene({ cipher, authorize });
    const stale = await editor.draft();
    const draft = (await editor.draft()).setSecret('password', password);
    await draft.save({ name: 'd', author: 'ann' });
    const visible: unknown[] = [inspect(draft), draft.items, draft.diff(), await dump()];
    const release = await draft.publish({ author: 'ann' });
    const client = await follower.client();
    expect([client.get('password'), release.items.password, release.secrets]).toEqual([
      password,
      password,
      ['password'],
    ]);
    expect(await editor.diff(0, 1)).toEqual([{ key: 'password', type: 'added', secret: true }]);
    visible.push(release, client, client.release, await all(editor.audit()), await dump(), logs, authorize.mock.calls);
    visible.push(await failure(stale.publish({ author: 'bob' })));
    expect(inspect(visible, { depth: 20, maxStringLength: null }) + JSON.stringify(visible)).not.toContain(password);
  });

  it('stay secret under set() and replace(), and count as changed only if their text changed', async () => {
    const { editor, dump } = scene({ cipher });
    const first = await setPassword(editor);
    expect((await setPassword(editor)).hash).toBe(first.hash);
    await (await editor.draft()).set('password', 'second one').replace({ n: 1 }).publish({ author: 'ann' });
    expect((await editor.current())?.items.password).toBe('second one');
    expect(await editor.diff(2, 3)).toContainEqual({ key: 'password', type: 'changed', secret: true });
    expect(await dump()).not.toContain('second one');
  });

  it('stay secret if a draft that predates them is saved or published', async () => {
    const { editor, dump } = scene({ cipher });
    const draft = (await editor.draft()).set('password', password);
    await setPassword(editor, 'earlier');
    await draft.save({ name: 'early', author: 'ann' });
    expect(await dump()).not.toContain(password);
    expect(await failure(draft.publish({ author: 'bob', expect: 1 }))).toMatchObject({
      code: 'ERR_CONFLICT',
      diff: [{ key: 'password', type: 'added', secret: true }],
    });
    expect(await dump()).not.toContain(password);
  });

  it('stay secret in a saved draft whose base is no longer stored', async () => {
    const { editor, dump } = scene({ cipher, keep: 1 });
    await setPassword(editor, 'earlier');
    await (await editor.draft()).set('a', 1).save({ name: 'old', author: 'ann' });
    await publish(editor, { b: 2 });
    const draft = await editor.drafts.open('old');
    await draft.set('password', password).save({ author: 'ann' });
    expect(await dump()).not.toContain(password);
    expect(draft.items).toEqual({ a: 1, b: 2 });
    expect((await failure(draft.publish({ author: 'bob' }))).code).toBe('ERR_CONFLICT');
  });

  it('are hidden from the messages of a schema', async () => {
    const { a, configOf } = scene({ cipher });
    const quoting = { error: (issue: { input: unknown }) => `bad ${JSON.stringify(issue.input)}` };
    const schemas = [
      z.object({ password: z.string().max(1, quoting) }),
      z.object({ password: z.string() }).refine(() => false, quoting),
      z.object({ password: z.string().transform((text): string => JSON.parse(text)) }),
    ];
    for (const schema of schemas) {
      const draft = await configOf(a).namespace<{ password: string }>('app', { schema }).draft();
      const error = await failure(draft.setSecret('password', password).publish({ author: 'ann' }));
      expect(error.code).toBe('ERR_INVALID_ARGUMENT');
      expect(inspect(error, { depth: 10 })).not.toContain('correct');
    }
  });

  it('are carried over by a process without keys, which cannot read or overwrite them', async () => {
    const { b, configOf, editor } = scene({ cipher });
    await setPassword(editor);
    const schema = z.object({ password: z.string(), n: z.number() });
    const draft = await configOf(b, {}).namespace('app', { schema }).draft();
    expect(() => draft.set('password', 'clear')).toThrow(/cipher is required/);
    await draft.set('n', 1).publish({ author: 'bob' });
    const client = await configOf(b, {}).namespace('app').client();
    expect(() => client.get('password', 'fallback')).toThrow("cipher is required to read the secret 'password'");
    expect([client.get('n'), client.get('missing', 2), client.release?.secrets]).toEqual([1, 2, ['password']]);
    expect((await editor.current())?.items.password).toBe(password);
  });

  it('cannot be read with a wrong key, or in another namespace', async () => {
    const { b, configOf, editor, store } = scene({ cipher });
    await setPassword(editor);
    const wrongKey = configOf(b, { cipher: { keys: { k1: keys.k2 } } }).namespace('app');
    expect((await failure(wrongKey.client())).message).toContain("cannot decrypt 'password'");
    const { entries } = await store.range({ prefix: '~config/app/' });
    for (const { key, value } of entries) await store.put(key.replace('app', 'copy'), value);
    expect((await failure(configOf(b).namespace('copy').client())).message).toContain("cannot decrypt 'password'");
  });

  it('rotate in the main release and in grays, so that the old key can be retired', async () => {
    const { world, b, configOf, editor, follower } = scene({ cipher });
    const first = await setPassword(editor);
    const draft = (await editor.draft()).setSecret('password', 'next');
    const gray = await editor.gray.start({ name: 'g', draft, rules: [{ labels: { g: '1' } }], author: 'ann' });
    const listener = vi.fn();
    (await follower.client()).on('password', listener);
    expect(await editor.rotate({ keyId: 'k2', author: 'ann' })).toEqual([3, 4]);
    expect(await editor.rotate({ keyId: 'k2', author: 'ann' })).toEqual([]);
    await world.settle();
    expect([(await editor.current())?.hash, (await gray.info())?.behind]).toEqual([first.hash, false]);
    expect(listener).not.toHaveBeenCalled();

    const passwordWithNewKey = async (labels = {}) =>
      (
        await configOf(b, { cipher: { keys: { k2: keys.k2 } } })
          .namespace('app')
          .client({ labels })
      ).get('password');
    expect([await passwordWithNewKey(), await passwordWithNewKey({ g: '1' })]).toEqual([password, 'next']);
    await gray.promote();
    await editor.rollback({ to: 1, author: 'ann' });
    expect(await passwordWithNewKey()).toBe(password);
    expect((await editor.verifyAudit()).ok).toBe(true);
  });

  it('are retried after an outage of the key provider', async () => {
    const { world, b, configOf, editor } = scene({ cipher });
    await setPassword(editor);
    const provider = vi.fn(async () => keys.k1);
    const client = await configOf(b, { cipher: { keys: provider } })
      .namespace('app')
      .client();
    provider.mockRejectedValueOnce(new Error('down'));
    await setPassword(editor, 'new');
    await world.settle();
    expect([client.get('password'), client.stale]).toEqual([password, true]);
    await world.pass(5_000);
    expect([client.get('password'), client.stale]).toEqual(['new', false]);
  });
});
