import { freePort } from '@coterie/examples/free-ports';
import { openStore } from '@coterie/mvcc';
import { expect, test, vi } from 'vitest';
import { createConfig, createQueue, openPeer } from '../../src/index.js';
import { collectWarnings, secret, Site } from './handles.js';

// Coterie captures its clock when it is loaded.
const time = vi.hoisted(() => {
  const [time, now] = [{ skippedMs: 0 }, performance.now.bind(performance)];
  performance.now = () => now() + time.skippedMs;
  return time;
});
const patient = { timeout: 30_000, interval: 5 };

test('each cause has a warning of its own, which repeats after five minutes', async () => {
  using warnings = collectWarnings();
  await using kv = await openStore({ dir: ':memory:' });
  const warningsOfJobIn = async (name: string) => {
    const queue = createQueue(kv, { name, attempts: 1 });
    const handler = vi.fn(() => Promise.reject(new Error('a bug')));
    await queue.add('data');
    const worker = queue.process(handler);
    await expect.poll(() => handler, patient).toHaveBeenCalled();
    await worker.close();
    await new Promise(setImmediate);
    return warnings.splice(0);
  };
  expect(await warningsOfJobIn('mail')).toEqual([expect.stringContaining('queue mail')]);
  time.skippedMs += 240_000;
  expect(await warningsOfJobIn('mail')).toEqual([]);
  expect(await warningsOfJobIn('bills')).toEqual([expect.stringContaining('queue bills')]);
  time.skippedMs += 60_000;
  expect(await warningsOfJobIn('mail')).toEqual([expect.stringContaining('queue mail')]);
  expect([await warningsOfJobIn('mail'), await warningsOfJobIn('bills')]).toEqual([[], []]);
});

test.each([
  ['an issue', (message: string) => ({ issues: [{ message }] })],
  ['an exception', (message: string) => Promise.reject(new Error(message))],
])('no warning shows a stored value that a schema quotes in %s', async (_, refuse) => {
  using warnings = collectWarnings();
  await using site = await Site.of(0);
  await using kv = await openStore({ dir: ':memory:' });
  const validate = (input: unknown) => {
    const value = input as { k: string };
    return value.k === 'valid' ? { value } : refuse(`received ${value.k}`);
  };
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const [loose, strict] = [createConfig(kv).namespace('shop'), createConfig(kv).namespace('shop', { schema })];
  const publish = async (value: string) => (await loose.draft()).set('k', value).publish({ author: 'test' });
  await publish('valid');
  await strict.client();
  await publish('a stored value');
  await expect.poll(() => warnings, patient).toHaveLength(1);
  const fallbackFile = `${site.dir}/shop.json`;
  await (await loose.client({ fallbackFile })).close();
  await publish('valid');
  await strict.client({ fallbackFile });
  const expected = [/^COTERIE_CONFIG keeping .*shop/, /^COTERIE_CONFIG ignoring .*shop/];
  await expect.poll(() => warnings, patient).toEqual(expected.map((text) => expect.stringMatching(text)));
  expect(warnings.join()).not.toContain('a stored value');
});

test('a lenient member warns that it accepts unauthenticated peers', async () => {
  using warnings = collectWarnings();
  const port = await freePort();
  const cluster = { id: 'x', peers: { a: `ws://127.0.0.1:${port}` }, secret, lenient: true };
  await (await openPeer({ name: 'a', dataDir: ':memory:', listen: { host: '127.0.0.1', port }, cluster })).close();
  await new Promise(setImmediate);
  expect(warnings).toEqual([expect.stringMatching(/^COTERIE_FAULT unauthenticated peers.*Remove it/)]);
});
