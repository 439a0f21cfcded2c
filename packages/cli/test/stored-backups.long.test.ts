import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { openPeer } from 'coterie';
import { scheduleBackups, type StoredBackup } from 'coterie/backups';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { run, type Ended } from './command.js';

const fresh = temporaryPaths();
const coterie = (...args: string[]): Promise<Ended> => run({ AWS_EC2_METADATA_DISABLED: 'true' }, args);
const failed = (code: number, text: string): Ended => ({ code, out: '', err: expect.stringContaining(text) });

async function backUp(dataDir: string, to: string, encryptTo?: string[]): Promise<StoredBackup> {
  await using peer = await openPeer({ name: 'default', dataDir, cluster: { id: 'shop', solo: true } });
  // A restored store has the lock of the run that took its backup.
  for (const { id } of await peer.leases()) await (await peer.attachLease(id)).revoke();
  await peer.put('large', 'x'.repeat(300_000));
  return await (await scheduleBackups(peer, { to, encryptTo, schedule: '0 0 29 2 *' })).run();
}

test('a restore begins a history, and starts above every listed revision', async () => {
  const [first, second, to] = [fresh(), fresh(), fresh()];
  const [older, newer] = [await backUp(first, to), await backUp(first, to)];
  const { out } = await coterie('backups', to, '--json');
  expect(
    out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line)),
  ).toEqual([older, newer]);
  const restored = await coterie(
    'restore',
    '--latest',
    to,
    '--data-dir',
    second,
    '--bump-revisions=2000000000000000',
    '--json',
  );
  expect(JSON.parse(restored.out).backup.revision).toBe(newer.revision);

  const other = await backUp(second, to);
  const refused = await coterie('restore', '--latest', to, '--data-dir', fresh());
  expect(refused).toEqual(failed(2, '2 histories'));
  for (const { address, wallMs, revision, keys } of [newer, other])
    expect(refused.err).toContain(`${address}  ${new Date(wallMs).toJSON()}  revision ${revision}  ${keys} keys`);
  expect(refused.err).not.toContain(older.address);

  const again = ['restore', older.address, '--data-dir', fresh()];
  expect(await coterie(...again, '--bump-revisions=5000')).toEqual(failed(2, 'must be at least'));
  expect(JSON.parse((await coterie(...again, '--json')).out).revision).toBeGreaterThan(other.revision + 1e9);
});

test('older backups of a history do not raise the jump above that of a later restore from a copy', async () => {
  const [dataDir, to, copy] = [fresh(), fresh(), fresh()];
  const [older, newer] = [await backUp(dataDir, to), await backUp(dataDir, to)];
  fs.renameSync(older.address, older.address.replace(/_\d{4}(?=-\d\d-\d\dT)/, '_2020'));
  fs.copyFileSync(newer.address, copy);
  const restore = async (file: string): Promise<number> =>
    JSON.parse((await coterie('restore', file, '--data-dir', fresh(), '--json')).out).revision;
  expect(await restore(newer.address)).toBeLessThan(await restore(copy));
});

test('an encrypted backup needs its identity, which no message quotes', async () => {
  const [identity, to, file] = [await generateIdentity(), fresh(), fresh()];
  const { address } = await backUp(fresh(), to, [await identityToRecipient(identity)]);
  const verify = (keys: string | Buffer): Promise<Ended> => {
    fs.writeFileSync(file, keys);
    return coterie('verify', '--latest', to, '--identity', file);
  };
  expect(await coterie('verify', address)).toEqual(failed(2, '--identity is required'));
  expect(await verify(await generateIdentity())).toEqual(failed(2, 'has no key for this backup'));
  for (const ended of [await verify(`${identity}Q`), await coterie('verify', address, '--identity', identity)]) {
    expect(ended).toEqual(failed(2, '--identity must be'));
    expect(ended.err.toUpperCase()).not.toContain(identity.slice(20));
  }
  expect((await verify(`# two keys\r\n${await generateIdentity()}\r\n${identity}\r\n`)).out).toContain('is intact');
  expect(await verify(Buffer.from(`\ufeff${identity}\r\n`, 'utf16le'))).toEqual(failed(2, 'save it as UTF-8'));
  for (const keys of [`\ufeff${identity}`, `# key\n \t${identity}`])
    expect((await verify(keys)).out).toContain('is intact');
  expect(await verify(`# ${identity}`)).toEqual(failed(2, '--identity must be'));
  fs.truncateSync(address, 200_000);
  expect(await verify(identity)).toEqual(failed(1, 'ERR_CORRUPT'));
});

test.each([false, true])('a cut download is not reported as a damaged backup (encrypted: %s)', async (isEncrypted) => {
  const identity = await generateIdentity();
  const file = fresh();
  fs.writeFileSync(file, identity);
  const encryptTo = isEncrypted ? [await identityToRecipient(identity)] : undefined;
  const { name, address } = await backUp(fresh(), fresh(), encryptTo);
  const server = createServer((request, response) => {
    if (!request.url!.includes(name)) response.end(`<List><Contents><Key>${name}</Key></Contents></List>`);
    else response.write(fs.readFileSync(address).subarray(0, 200_000), () => response.socket!.end());
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const variables = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_REGION: 'auto',
    AWS_ACCESS_KEY_ID: 'a',
    AWS_SECRET_ACCESS_KEY: 'b',
  };
  for (const command of [['verify'], ['restore', '--data-dir', fresh()]])
    expect(await run(variables, [...command, '--latest', 's3://bucket', '--identity', file])).toEqual(
      failed(4, 'ERR_STORAGE'),
    );
});

test.each([
  ['verify a --latest b', 'not both'],
  ['verify --latest .', 'found no backup'],
  ['serve --backup-keep-last 3', '--backup-keep-last needs --backup-to'],
  ['serve --backup-to gs://b', '--backup-to must be'],
  ['serve --backup-to b --backup-schedule hourly', '--backup-schedule is not valid'],
  ['serve --backup-to b --backup-encrypt-to ann', '--backup-encrypt-to must be'],
])('%s is refused', async (line, text) => {
  expect(await coterie(...line.split(' '))).toEqual(failed(2, text));
});
