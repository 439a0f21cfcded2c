import { promisify } from 'node:util';
import * as kvModule from '@coterie/kv';
import { openPeer } from '@coterie/peer';
import * as system from '@coterie/system';
import type { SessionData } from 'express-session';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CoterieStore } from '../../src/express-session.js';

async function open() {
  const kv = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'shop', solo: true }, logger: false });
  onTestFinished(() => kv.close());
  return { kv, ...callsOf(new CoterieStore(kv)) };
}

function callsOf(store: CoterieStore) {
  return {
    get: promisify<string, SessionData | null>(store.get.bind(store) as never),
    set: promisify<string, object>(store.set.bind(store)),
    destroy: promisify<string>(store.destroy.bind(store)),
    length: promisify<number>(store.length.bind(store) as never),
    clear: promisify(store.clear.bind(store)),
  };
}

const ann = { user: 'ann', cookie: { originalMaxAge: null, httpOnly: true, path: '/' } };

test('a logout is no session, and outlasts a clear', async () => {
  const { get, set, destroy, length, clear } = await open();
  await set('id', ann);
  const copy = await get('id');
  await destroy('id');
  expect(await length()).toBe(0);
  await clear();
  await set('id', copy!);
  expect(await get('id')).toBeNull();
});

test('a session that outlasts a failed clear is still saved', async () => {
  const { kv, get, set, clear } = await open();
  await set('id', ann);
  const before = await get('id');
  const spy = vi.spyOn(kvModule, 'clear').mockRejectedValueOnce(new Error('no quorum'));
  onTestFinished(() => spy.mockRestore());
  await expect(clear()).rejects.toThrow('no quorum');
  expect(await kv.get('sessions/\0')).toBeDefined();
  await set('id', Object.assign(before!, { user: 'bob' }));
  expect(await get('id')).toMatchObject({ user: 'bob' });
});

test('a session that is saved and loaded during a long clear stays deleted', async () => {
  const { kv, get, set, clear } = await open();
  const other = callsOf(new CoterieStore(kv));
  await set('id', ann);
  const before = await other.get('id');
  const clearNow = kvModule.clear;
  let during: SessionData | null | undefined;
  const spy = vi.spyOn(kvModule, 'clear').mockImplementationOnce(async (view, range) => {
    await other.set('id', Object.assign(before!, { user: 'bob' }));
    during = await other.get('id');
    return clearNow(view, range);
  });
  onTestFinished(() => spy.mockRestore());
  await clear();
  await other.set('id', before!);
  await other.set('id', during!);
  expect(await get('id')).toBeNull();
});

test('an id can be used again, but not by a copy from before its logout', async () => {
  const { get, set, destroy } = await open();
  await set('id', ann);
  const before = await get('id');
  await destroy('id');
  await set('id', ann);
  await set('id', Object.assign((await get('id'))!, { user: 'bob' }));
  await set('id', before!);
  expect(await get('id')).toMatchObject({ user: 'bob' });
});

test('a copy that is older than the note of its logout is not saved', async () => {
  const { kv, get, set, destroy } = await open();
  await Promise.all([set('out', ann), set('in', ann)]);
  const copies = { out: await get('out'), in: await get('in') };
  await destroy('out');
  await kv.delete('sessions/\0out');
  const spy = vi.spyOn(system, 'monotonicNow').mockReturnValue(system.monotonicNow() + 600_000);
  onTestFinished(() => spy.mockRestore());
  for (const [id, copy] of Object.entries(copies)) await set(id, Object.assign(copy!, { user: 'bob' }));
  expect([await get('out'), await get('in')]).toEqual([null, expect.objectContaining({ user: 'bob' })]);
});

test("a request that lasts longer than Node's timeout of five minutes saves a session that has expired", async () => {
  const { kv, get, set } = await open();
  await set('id', ann);
  const copy = await get('id');
  await kv.delete('sessions/id');
  const spy = vi.spyOn(system, 'monotonicNow').mockReturnValue(system.monotonicNow() + 540_000);
  onTestFinished(() => spy.mockRestore());
  await set('id', Object.assign(copy!, { user: 'bob' }));
  expect(await get('id')).toMatchObject({ user: 'bob' });
});

test('a full store accepts a logout and a clear', async () => {
  const { kv, get, set, destroy, clear, length } = await open();
  await kv.quotas.set({ prefix: 'sessions/', bytes: 4096 });
  const fill = async (): Promise<void> => {
    for (let at = 0; ; at++) await set(`id-${at}`, ann);
  };
  await expect(fill()).rejects.toMatchObject({ code: 'ERR_NO_SPACE' });
  await kv.quotas.set({ prefix: 'sessions/', bytes: 1024 });
  await destroy('id-0');
  expect(await get('id-0')).toBeNull();
  await expect(destroy('expired')).resolves.not.toThrow();
  const copy = await get('id-1');
  await clear();
  await set('id-1', copy!);
  expect(await length()).toBe(0);
});
