import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { auditHashOf } from '../../src/config/storage/audit-entry.js';
import { keysOf } from '../../src/config/storage/keys.js';
import { configLimits } from '../../src/index.js';
import { beforeEachWrite, never, refusal } from '../store-faults.js';
import { cipher, keys as cipherKeys, publish, scene } from './scene.js';

const keys = keysOf('app');
const by = { author: 'ann' };
const errorWith = (code: string, text: string) => ({ code, message: expect.stringContaining(text) });
const schemaOf = (validate: () => unknown) => ({ '~standard': { version: 1, vendor: 'test', validate } }) as never;

/** A namespace with release 1, in which one record was edited by hand. */
async function edited(key: string, edit: (text: string) => string) {
  const given = scene();
  await publish(given.editor, { n: 1 });
  await given.store.update(key, (text) => edit(text!));
  return given;
}

function relinked(text: string): string {
  const { format, ...entry } = { ...JSON.parse(text), previousHash: 'other' };
  return JSON.stringify({ format, ...entry, hash: auditHashOf(entry) });
}

it.each<[string, string, (text: string) => string]>([
  ['is not JSON', 'was altered', () => '{'],
  ['is nested too deeply', 'was altered', (text) => `{"x":${'['.repeat(50_000)}${']'.repeat(50_000)},${text.slice(1)}`],
  ['belongs to another chain', 'does not follow the previous entry', relinked],
])('verifyAudit reports an entry that %s', async (_, problem, edit) => {
  const { editor } = await edited(keys.audit(1), edit);
  expect(await editor.verifyAudit()).toMatchObject({ ok: false, problem: `entry 1 ${problem}` });
});

it.each<[string, (text: string) => string]>([
  ['is malformed', () => '[]'],
  ['has format 2', () => '{"format":2}'],
  ['does not match its hash', (text) => text.replace('"value":1', '"value":2')],
])('a client refuses a release that %s', async (problem, edit) => {
  const { follower } = await edited(keys.release(1), edit);
  await expect(follower.client()).rejects.toMatchObject(errorWith('ERR_CORRUPT', problem));
});

it('a rollback gets past a damaged release, but not past a failed read', async () => {
  const { world, editor, store } = scene();
  for (const n of [1, 2]) await publish(editor, { n });
  await store.put(keys.release(2), '{');
  const get = world.engine.get.bind(world.engine);
  const reads = vi
    .spyOn(world.engine, 'get')
    .mockImplementation((request, control) =>
      request.key === keys.release(2) ? Promise.reject(refusal('ERR_STORAGE')) : get(request, control),
    );
  await expect(editor.rollback({ to: 1, ...by })).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  reads.mockRestore();
  expect(await editor.rollback({ to: 1, ...by })).toMatchObject({ version: 3, items: { n: 1 } });
});

it('a head that was set back cannot overwrite the audit log', async () => {
  const { editor, store } = scene();
  await publish(editor, { n: 1 });
  const head = await store.get(keys.head);
  await publish(editor, { n: 2 });
  await store.put(keys.head, head!.value);
  await expect(publish(editor, { n: 3 })).rejects.toMatchObject(errorWith('ERR_CORRUPT', 'older than the audit log'));
});

it('a change gives up if other writers always win', async () => {
  const { world, editor, follower } = scene();
  let n = 0;
  beforeEachWrite(world, 'txn', () => publish(follower, { n: ++n }));
  await expect((await editor.draft()).save({ name: 'd', ...by })).rejects.toMatchObject(
    errorWith('ERR_CONFLICT', 'other writers'),
  );
  expect(n).toBe(configLimits.attempts);
});

it('a read gives up if its revision is always compacted', async () => {
  const { world, editor } = scene();
  const range = vi.spyOn(world.engine, 'range').mockRejectedValue(refusal('ERR_COMPACTED'));
  await expect(editor.draft()).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
  expect(range).toHaveBeenCalledTimes(configLimits.attempts);
});

it('saved drafts are limited, and a discarded one cannot be saved again', async () => {
  const { editor } = scene();
  const save = async (name: string) => (await editor.draft()).save({ name, ...by });
  for (let n = 0; n < configLimits.drafts; n++) await save(`d${n}`);
  await expect(save('more')).rejects.toMatchObject({ code: 'ERR_TOO_LARGE', limit: configLimits.drafts });
  const draft = await editor.drafts.open('d0');
  await editor.drafts.discard('d0', by);
  await expect(draft.save(by)).rejects.toMatchObject(errorWith('ERR_CONFLICT', 'published or discarded'));
});

it('too many items are refused also if they are set one by one', async () => {
  const items = Object.fromEntries(
    Array(configLimits.items + 1)
      .fill(0)
      .entries(),
  );
  await expect(publish(scene().editor, items)).rejects.toMatchObject({
    code: 'ERR_TOO_LARGE',
    limit: configLimits.items,
  });
});

it.each<[string, () => unknown]>([
  ['the schema threw Error: bug', () => Promise.reject(new Error('bug'))],
  ['the output of the schema is not an object', () => ({ value: 1 })],
  ['schema: invalid', () => ({ issues: [] })],
  ['n: wrong; and ', () => ({ issues: Array(50).fill({ path: [{ key: 'n' }], message: 'wrong' }) })],
])('a failed validation reports "%s"', async (text, validate) => {
  const { a, configOf } = scene();
  const namespace = configOf(a).namespace('app', { schema: schemaOf(validate) });
  await expect(publish(namespace, { n: 1 })).rejects.toMatchObject(errorWith('ERR_INVALID_ARGUMENT', text));
});

it('an editor that has lost a key can publish other items, and replace the secret', async () => {
  const { a, editor, configOf } = scene({ cipher });
  await (await editor.draft()).setSecret('s', 'old').publish(by);
  const rekeyed = configOf(a, { cipher: { keyId: 'k2', keys: { k2: cipherKeys.k2 } } }).namespace('app');
  expect((await publish(rekeyed, { n: 1 })).items).not.toHaveProperty('s');
  expect((await publish(rekeyed, { s: 'new' })).items['s']).toBe('new');
});

it('a malformed report of an instance is not listed', async () => {
  const { editor, store } = scene();
  await store.put(`${keys.instances}x`, '{');
  expect(await editor.instances()).toEqual([]);
});

it('a last-good file that fails the schema is ignored, and its validation can be aborted', async () => {
  const { b, editor, follower, configOf, logs } = scene();
  const dir = await mkdtemp(join(tmpdir(), 'coterie-config-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const options = { fallbackFile: join(dir, 'last-good'), report: false };
  await publish(editor, { n: 1 });
  await (await follower.client(options)).close();
  await publish(editor, { n: 2 });
  const abort = new AbortController();
  const validate = vi.fn().mockImplementation((value) => ({ value }));
  const strict = configOf(b).namespace('app', { schema: schemaOf(validate) });
  validate.mockImplementationOnce(() => (abort.abort(), never()));
  await expect(strict.client({ ...options, signal: abort.signal })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  expect(logs).toEqual([]);
  validate.mockReturnValueOnce({ issues: [] });
  await using client = await strict.client(options);
  expect([client.release?.version, logs]).toEqual([2, [expect.stringContaining('ignoring the last-good file')]]);
});

it('opening a client can be aborted during its first report', async () => {
  const { world, b, follower } = scene();
  const abort = new AbortController();
  beforeEachWrite(world, 'grantLease', () => abort.abort());
  await expect(follower.client({ signal: abort.signal })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  await world.settle();
  expect(b.openWatches).toBe(0);
});

it('an automatic rollback logs a metric that is no number, and ends with its store', async () => {
  const { world, editor, logs } = scene();
  await publish(editor, { n: 1 });
  const gray = await editor.gray.start({ name: 'g', draft: await editor.draft(), rules: [{ percent: 1 }], ...by });
  vi.spyOn(world.engine, 'range').mockRejectedValue(refusal('ERR_CLOSED'));
  expect(await gray.autoRollback({ metric: () => NaN, above: 0, forMs: 100, ...by }).done).toBe('closed');
  expect(logs).toEqual([expect.stringContaining('must return a number')]);
});
