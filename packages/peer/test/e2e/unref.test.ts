import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, it } from 'vitest';

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-unref-'));
afterAll(() => {
  fs.rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});
const peer = JSON.stringify(pathToFileURL(path.resolve(import.meta.dirname, '../../dist/index.js')).href);
const mvcc = JSON.stringify(pathToFileURL(path.resolve(import.meta.dirname, '../../../mvcc/dist/index.js')).href);

/** Runs a program that consists only of `main`, and returns its output. */
function run(main: string): string {
  const program = `
    const { openPeer } = await import(${peer});
    const { openStore } = await import(${mvcc});
    const say = (text) => process.stdout.write(text + '\\n');
    (async () => { ${main} })();`;
  const args = ['--input-type=module', '--eval', program];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 20_000 });
  expect([status, stderr]).toEqual([0, '']);
  return stdout;
}

const open = {
  peer: (dir: string) =>
    `await openPeer({ name: 'a', dataDir: ${JSON.stringify(dir)}, cluster: { id: 'x', solo: true } })`,
  store: (dir: string) => `await openStore({ dir: ${JSON.stringify(dir)} })`,
};

it.each(['peer', 'store'] as const)(
  'after unref(), a %s keeps the process alive for pending calls, but not for watches or leases',
  (kind) => {
    const opened = open[kind](path.join(root, kind));
    const calls = `
    const kv = ${opened};
    const early = kv.put('early', '1');
    kv.unref();
    await early;
    await kv.txn({ success: [kv.op.put('late', '2')] });
    for await (const { key } of kv.iterate({ all: true })) say(key);
    say((await kv.get('late')).value);`;
    expect(run(`${calls} await kv.close(); say('closed');`)).toBe('early\nlate\n2\nclosed\n');
    // Watches and lease renewals do not keep the process alive.
    const others = `kv.watch('k').next(); await kv.lease({ ttlMs: 1000 }); say('end');`;
    expect(run(`${calls} ${others}`)).toBe('early\nlate\n2\nend\n');
  },
);

it.each(['peer', 'store'] as const)(
  'after unref(), a %s keeps the process alive for the calls of channels, but not for a subscription',
  (kind) => {
    const main = `
    const kv = (${open[kind](path.join(root, `channels-${kind}`))}).unref();
    await kv.subscribe('c', ({ value }) => say(value));
    say((await kv.subscribers('c')).length);
    void kv.publish('c', 'last');`;
    expect(run(main)).toBe('1\nlast\n');
  },
);
