import { S3Client } from '@aws-sdk/client-s3';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { openPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { inspect } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openDestination } from '../src/parts.js';
import { rarely } from './faulty-world.mjs';
import { inMemory } from './in-memory.js';

const fresh = temporaryPaths();

async function setUp() {
  const warnings: string[] = [];
  const warn = (fields: object, message?: string) =>
    /backup/.test(message!) && warnings.push(inspect([fields, message]));
  const logger = { debug: vi.fn(), info: vi.fn(), warn, error: warn };
  const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'shop', solo: true }, logger });
  onTestFinished(() => peer.close());
  return { peer, warnings };
}

test.each(['missing', 'empty'])('a run fails while the folder of its last success is %s', async (state) => {
  const { peer } = await setUp();
  const to = fresh();
  const backups = await scheduleBackups(peer, { to, schedule: rarely });
  await backups.run();
  fs.rmSync(to, { recursive: true });
  if (state === 'empty') fs.mkdirSync(to);
  const failure = { code: 'ERR_STORAGE', message: expect.stringMatching(/mount it.*put any file into it/) };
  await expect(backups.run()).rejects.toMatchObject(failure);
  expect(fs.existsSync(to) && fs.readdirSync(to)).toEqual(state === 'empty' && []);

  fs.mkdirSync(to, { recursive: true });
  fs.writeFileSync(join(to, '.keep'), '');
  expect(fs.existsSync((await backups.run()).address)).toBe(true);
});

test('a run fails if its folder goes away while the data is read', async () => {
  const { peer } = await setUp();
  const to = fresh();
  const backups = await scheduleBackups(peer, { to, schedule: rarely });
  await backups.run();
  const backup = peer.backup.bind(peer);
  vi.spyOn(peer, 'backup').mockImplementation((...args) => {
    fs.rmSync(to, { recursive: true });
    return backup(...args);
  });
  await expect(backups.run()).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  expect(fs.existsSync(to)).toBe(false);
});

test('a new destination gets its first backup, and a warning that the earlier ones are missing', async () => {
  const { peer, warnings } = await setUp();
  for (const to of [fresh(), fresh()]) {
    expect(warnings).toEqual([]);
    await using backups = await scheduleBackups(peer, { to, schedule: rarely });
    await backups.run();
    await backups.run();
  }
  expect(warnings).toEqual([expect.stringContaining('mounted')]);
});

test('a destination that looks mistyped is refused before any write, and is not quoted', async () => {
  const { peer, warnings } = await setUp();
  const schedule = (to: string) =>
    scheduleBackups(peer, { to, s3: to.startsWith('s3:') ? { send: vi.fn() } : undefined, schedule: rarely });
  const unexpanded = ['~', '~/b', '~ann/b', '$HOME/b', '/b/${APP}', '$(pwd)/b', '%APPDATA%\\b', 's3://b/$APP'];
  for (const to of [...unexpanded, '"/b"', "'/b'", '/b ', '/b\r', 's3//ann:hunter2@b', 's3://b/f ']) {
    const error = await schedule(to).catch((error: unknown) => error);
    const refusal = { code: 'ERR_INVALID_ARGUMENT', argument: 'to', message: expect.stringContaining('full path') };
    expect(error, to).toMatchObject(refusal);
    expect(inspect(error)).not.toContain('hunter2');
  }
  expect((await peer.range({ prefix: '~' })).entries).toEqual([]);
  const ordinary = ['/my backups', "/srv/o'brien/b", '\\\\nas\\backup$\\shop', 'C:\\PROGRA~1\\b', 's3/b', '/mnt/s3//b'];
  for (const to of [...ordinary, 's3://b/f']) await (await schedule(to)).close();
  expect(warnings).toEqual([]);
});

test('no backup is written while the destination is down', async () => {
  const { peer } = await setUp();
  const backup = vi.spyOn(peer, 'backup');
  const to = { ...inMemory(), list: () => Promise.reject(new Error('no route')) };
  const backups = await scheduleBackups(peer, { to, schedule: rarely });
  await expect(backups.run()).rejects.toThrow('no route');
  expect(backup).not.toHaveBeenCalled();
});

const leak = 'PUT https://ann:hunter2@host/f?sig=hunter2 gave 503';

test.each([
  ['an object with a message', { message: leak, headers: { authorization: 'hunter2' } }, 'https://host/f gave 503'],
  ['an error with a cause', new Error(leak, { cause: new Error('az --key hunter2') }), 'https://host/f gave 503'],
  ['an object with a cause', { message: 'refused', cause: 'host/f?sig=hunter2' }, 'refused'],
  ['an error with two URLs', new Error(`${leak}, and then ${leak}`), 'https://host/f gave 503'],
  ['an aggregate', new AggregateError([{ message: leak }]), 'https://host/f gave 503'],
  ['an object without a prototype', Object.create(null), 'failed'],
  ['a response', { status: 503, authorization: 'hunter2' }, 'failed'],
  ['an error whose cause is a request', new Error('refused', { cause: { authorization: 'hunter2' } }), 'refused'],
])('storage that throws %s is reported without secrets', async (_, thrown, text) => {
  const { peer } = await setUp();
  const backups = await scheduleBackups(peer, { to: inMemory(vi.fn().mockRejectedValue(thrown)), schedule: rarely });
  const error = await backups.run().catch((error: unknown) => error);
  expect(error).toMatchObject({ code: 'ERR_STORAGE', message: expect.stringContaining(text) });
  expect(inspect(error)).not.toContain('hunter2');
});

test("uploads through the application's S3 client have one checksum, whole or in parts", async () => {
  const checksums: string[][] = [];
  const server = createServer((request, response) => {
    if (request.method === 'PUT')
      checksums.push(Object.keys(request.headers).filter((name) => /md5|checksum/.test(name)));
    request.resume().on('end', () => response.end('<Result><UploadId>1</UploadId></Result>'));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const s3 = new S3Client({ endpoint, region: 'auto', credentials: { accessKeyId: 'a', secretAccessKey: 'b' } });
  const { files } = await openDestination('to', 's3://bucket/shop', s3);
  for (const bytes of [1, 5 * 2 ** 20 + 1])
    await files.put('name', Readable.from([Buffer.alloc(bytes)]), { bytes, signal: new AbortController().signal });
  expect(checksums).toEqual([['content-md5'], ['content-md5'], ['content-md5']]);
});
