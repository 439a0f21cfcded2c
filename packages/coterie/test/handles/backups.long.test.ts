import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { readBackup } from '@coterie/mvcc/parts';
import { restoreStore } from '@coterie/mvcc';
import { backUpOffline } from '@coterie/peer/parts';
import { lacks } from '@coterie/test-support/requirements';
import { expect, test, vi } from 'vitest';
import { openSharedPeer } from '../../src/index.js';
import { Site } from './handles.js';

/** Leases end at a log time, and a restored store continues from this one. */
async function timeOf(chunks: AsyncIterable<Uint8Array>): Promise<{ logTimeMs: number }> {
  for await (const part of readBackup(chunks)) if (part.kind === 'state') return part.state;
  throw new Error('a backup has a state');
}

test.each(['store', 'peer'] as const)('restoring a backup of an idle %s does not extend a TTL', async (kind) => {
  await using site = await Site.of(1);
  const [file, dir] = [`${site.dir}/backup`, `${site.dir}/restored`];
  const handle = await site.open(kind);
  await handle.put('k', 'v', { ttlMs: 600_000 });
  await sleep(1100);
  await handle.backup(fs.createWriteStream(file));
  await restoreStore(fs.createReadStream(file), { dir });
  expect(await (await site.open('store', { dataDir: dir })).ttl('k')).toBeLessThan(599_000);
});

test('an offline backup includes the log time that a killed store had saved in its TIME file', async () => {
  await using site = await Site.of(1);
  const [{ dataDir }, copy] = [site.options(0), `${site.dir}/copy`];
  await (await site.open('store')).put('k', 'v', { ttlMs: 15_000 });
  await vi.waitFor(() => fs.statSync(`${dataDir}/TIME`), 30_000);
  for (const name of ['IDENTITY', 'TIME', 'wal', 'store'])
    fs.cpSync(`${dataDir}/${name}`, `${copy}/${name}`, { recursive: true });
  const noted = await backUpOffline(copy, {}, timeOf);
  fs.rmSync(`${copy}/TIME`);
  expect(noted.logTimeMs).toBeGreaterThan((await backUpOffline(copy, {}, timeOf)).logTimeMs + 1000);
});

test.skipIf(lacks('shell'))("the manual's script works from any folder, and leaves no partial .backup", async () => {
  await using site = await Site.of(1);
  const page = fs.readFileSync(new URL('../../../../docs/operations/backup.md', import.meta.url), 'utf8');
  const [, program] = /`backup\.mjs`.*?```js.*?\n(.*?)```/s.exec(page)!;
  const [app, build] = [`${site.dir}/app`, new URL('../../dist/index.js', import.meta.url).href];
  const cluster = { id: 'shop', solo: true } as const;
  await site.keep(await openSharedPeer({ name: 'a', dataDir: `${app}/data/shop`, cluster })).put('k', 'v'.repeat(9000));
  fs.writeFileSync(`${app}/backup.mjs`, program!.replace("'coterie'", `'${build}'`));
  const run = (first: string): Promise<unknown> =>
    promisify(execFile)('sh', ['-c', `${first} exec "$0" app/backup.mjs`, process.execPath], { cwd: site.dir });
  const backups = (): string[] => fs.readdirSync(app).filter((name) => name.endsWith('.backup'));
  await expect(run('ulimit -f 4 &&')).rejects.toThrow('EFBIG');
  expect(backups()).toEqual([]);
  await run('');
  const from = fs.createReadStream(`${app}/${backups()[0]}`);
  expect(await restoreStore(from, { dir: `${site.dir}/restored` })).toMatchObject({ keys: 1 });
});
