import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { openStore, restoreStore } from '@coterie/mvcc';
import { backUpOffline } from '@coterie/peer/parts';
import { lacks } from '@coterie/test-support/requirements';
import { describe, expect, test } from 'vitest';
import { restoreBackup, type ByteSource } from '../../src/index.js';
import { kinds, Site, type Handle, type Kind } from '../handles/handles.js';
import { Plan, sinks, sources } from './faulty-streams.js';

const keys = 3;
const codeOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => 'success',
    (error: unknown) => (error as { code?: string }).code,
  );
const codes = { fails: /ERR_STORAGE/, stalls: /ERR_ABORTED/, ends: /ERR_STORAGE|ERR_CORRUPT/ };

async function filled(site: Site, kind: Kind, valueBytes = 40_000): Promise<Handle> {
  const handle = await site.open(kind, { logger: false });
  for (let at = 0; at < keys; at++) await handle.put(`k${at}`, 'x'.repeat(valueBytes));
  return handle;
}

const emptyDir = (site: Site): string => fs.mkdtempSync(path.join(site.dir, 'restored-'));
const keysIn = async (site: Site, from: ByteSource): Promise<number> =>
  (await restoreStore(from, { dir: emptyDir(site) })).keys;

test.each(kinds.filter((kind) => kind !== 'client'))(
  'a backup of a %s reports each fault of its sink',
  async (kind) => {
    await using site = await Site.of(1);
    const handle = await filled(site, kind);
    for (const [name, sinkOf] of Object.entries(sinks)) {
      // Each run without a fault also follows the faults of the previous sink.
      const whole = new Plan();
      await handle.backup(sinkOf(whole));
      expect(await keysIn(site, Readable.from(whole.written))).toBe(keys);
      for (const plan of whole.variants()) {
        const code = await codeOf(handle.backup(sinkOf(plan), { signal: plan.caller.signal }));
        expect.soft(code, `${name} ${plan.title}`).toMatch(codes[plan.fault!]);
        expect.soft(plan.isReleased(), `${name} ${plan.title}`).toBe(true);
      }
    }
    const refusals = {
      ERR_INVALID_ARGUMENT: { timeoutMs: -1 },
      ERR_ABORTED: { signal: AbortSignal.abort() },
      ERR_CLOSED: {},
    };
    for (const [code, options] of Object.entries(refusals)) {
      if (code === 'ERR_CLOSED') await handle.close();
      for (const [name, sinkOf] of Object.entries(sinks))
        for (const plan of [new Plan(), new Plan('fails', 0)]) {
          expect.soft(await codeOf(handle.backup(sinkOf(plan), options)), name).toBe(code);
          expect.soft(plan.isReleased(), `${name} after ${code}`).toBe(true);
        }
    }
  },
);

test('an offline backup reports each fault of its sink', async () => {
  await using site = await Site.of(1);
  await (await filled(site, 'store', 1)).close();
  const backUp = (plan: Plan): Promise<object> =>
    backUpOffline(site.options(0).dataDir, {}, async (chunks) => {
      for await (const chunk of chunks) {
        await plan.call('write', () => undefined);
        plan.written.push(chunk);
      }
      return {};
    });
  const whole = new Plan();
  await backUp(whole);
  expect(await keysIn(site, Readable.from(whole.written))).toBe(keys);
  for (const at of whole.calls.keys()) await expect(backUp(new Plan('fails', at))).rejects.toThrow('injected');
});

const restores: Record<string, (from: ByteSource, dir: string, options?: object) => Promise<{ keys: number }>> = {
  restoreStore: (from, dir, options) => restoreStore(from, { dir, ...options }),
  restoreBackup: (from, dataDir, options) =>
    restoreBackup(from, { dataDir, name: 'a', cluster: { id: 'shop' }, ...options }),
};

test.each(Object.entries(restores))('%s reports each fault of its source', async (_, restore) => {
  await using site = await Site.of(1);
  const backup = new Plan();
  await (await filled(site, 'store')).backup(sinks['writable']!(backup));
  for (const [name, sourceOf] of Object.entries(sources)) {
    const [whole, used, dir] = [new Plan(), emptyDir(site), emptyDir(site)];
    await restore(sourceOf(whole, backup.written), used);
    for (const plan of whole.variants()) {
      const code = await codeOf(restore(sourceOf(plan, backup.written), dir, { signal: plan.caller.signal }));
      expect.soft(code, `${name} ${plan.title}`).toMatch(codes[plan.fault!]);
      expect.soft(plan.isReleased(), `${name} ${plan.title}`).toBe(true);
    }
    const refusals = [[used], [''], [dir, { timeoutMs: -1 }], [dir, { bumpRevisions: 2 ** 52 }]] as const;
    for (const [into, options] of refusals)
      for (const plan of [new Plan(), new Plan('fails', 0)]) {
        const code = await codeOf(restore(sourceOf(plan, backup.written), into, options));
        expect.soft(code).toMatch(plan.fault ? /ERR_INVALID_ARGUMENT|ERR_STORAGE/ : /ERR_INVALID_ARGUMENT/);
        await expect.poll(() => plan.isReleased(), { timeout: 30_000 }).toBe(true);
      }
    await expect(restore(fs.createReadStream(`${dir}/missing`), dir)).rejects.toThrow('ENOENT');
    expect(await restore(sourceOf(new Plan(), backup.written), dir)).toMatchObject({ keys });
  }
});

describe('streams that do not close at their end', () => {
  test('a PassThrough can be read after the backup', async () => {
    await using site = await Site.of(1);
    const stream = new PassThrough();
    await (await filled(site, 'store', 1)).backup(stream);
    expect(await keysIn(site, stream)).toBe(keys);
  });

  test.skipIf(lacks('shell')).each(['>', '| cat >'])('standard output with %s', async (redirection) => {
    await using site = await Site.of(1);
    const program = `import { openStore } from '${new URL('../../../mvcc/dist/index.js', import.meta.url).href}';
      const store = await openStore({ dir: 'data' });
      await store.put('k', 'v');
      await store.backup(process.stdout);
      await store.close();
      console.error('done');`;
    fs.writeFileSync(`${site.dir}/main.mjs`, program);
    execFileSync('sh', ['-c', `"$0" main.mjs 2> log ${redirection} out`, process.execPath], { cwd: site.dir });
    expect(fs.readFileSync(`${site.dir}/log`, 'utf8')).toBe('done\n');
    expect(await keysIn(site, fs.createReadStream(`${site.dir}/out`))).toBe(1);
  });

  test('an HTTP server can stream a backup, and still respond to an upload whose restore fails', async () => {
    await using site = await Site.of(1);
    const store = site.keep(await openStore({ dir: emptyDir(site) }));
    let sent: Promise<unknown> | undefined;
    const server = createServer((request, response) => {
      if (request.method === 'GET') sent = codeOf(store.backup(response));
      else void codeOf(restoreStore(request, { dir: '' })).then((code) => response.end(code));
    });
    await once(site.keep(server).listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    expect(await keysIn(site, (await fetch(url)).body as ByteSource)).toBe(0);
    expect(await sent).toBe('success');
    expect(await (await fetch(url, { method: 'PUT', body: 'x' })).text()).toBe('ERR_INVALID_ARGUMENT');
  });
});
