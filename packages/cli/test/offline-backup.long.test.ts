import { freePorts } from '@coterie/examples/free-ports';
import { newestFeatureLevel, type WriteRequest } from '@coterie/kv/commands';
import { openStore, restoreStore } from '@coterie/mvcc';
import { openPeer, openSharedPeer, type Kv } from 'coterie';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { appendEntries } from '../../peer/test/recovery/append-entries.js';
import { filesBelow, unpack } from '@coterie/test-support/archive';
import { describe as read } from '../../coterie/test/released/content.mjs';
import { fixture, releases } from '../../coterie/test/released/released-build.mjs';
import { run } from './command.js';

let root: string;
const at = (name: string): string => path.join(root, name);
beforeEach(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-offline-'));
  fs.mkdirSync(at('tmp'));
});
afterEach(() => fs.rmSync(root, { recursive: true, force: true }));

const put = (key: string): WriteRequest => ({ kind: 'put', key, value: Buffer.from(key), prev: false });
/** Apply throws at this command, after it has run the earlier ones of its entry. */
const throwing: WriteRequest = { kind: 'raiseLevel', level: newestFeatureLevel + 1, members: [1, 2] };

const open = {
  'a solo peer': () => openPeer({ name: 'a', dataDir: at('a'), cluster: { id: 'x', solo: true } }),
  'a shared peer': () => openSharedPeer({ name: 'a', dataDir: at('a'), cluster: { id: 'x', solo: true } }),
  'a store': () => openStore({ dir: at('a') }),
};

async function fill(kv: Kv): Promise<void> {
  await kv.compact((await kv.put('checkpointed', 'v')).revision, { physical: true });
  await kv.put('logged', 'v');
}

async function stopped(kind: keyof typeof open): Promise<void> {
  await using kv = await open[kind]();
  await fill(kv);
}

/** Of every file except the lock. The holder file counts by its presence, which marks a crash. */
const hashes = (dir: string): string[] =>
  [...filesBelow(at(dir))]
    .filter(([name]) => !name.startsWith('lock/'))
    .map(([name, bytes]) =>
      /^(HOLDER|LOCK)$/.test(name) ? 'holder' : `${name} ${createHash('sha1').update(bytes).digest('hex')}`,
    )
    .sort();

const command = (dir: string, ...more: string[]) =>
  run({ TMPDIR: at('tmp') }, ['backup', '--offline', '--data-dir', at(dir), at('backup'), ...more]);

/** Backs up, checks that the directory is unchanged, and restores. */
async function backUp(dir = 'a') {
  const before = hashes(dir);
  const { code, out, err } = await command(dir, '--json');
  expect(code, err).toBe(0);
  expect(hashes(dir)).toEqual(before);
  expect(fs.readdirSync(at('tmp'))).toEqual([]);
  const restored = fs.mkdtempSync(at('restored-'));
  await restoreStore(fs.createReadStream(at('backup')), { dir: restored });
  await using store = await openStore({ dir: restored });
  const state = await read(store);
  const keys = state.entries.map(([key]) => atob(String(key)));
  return { report: JSON.parse(out) as object, err, keys, state };
}

describe.each(Object.keys(open) as (keyof typeof open)[])('%s', (kind) => {
  test('is refused while it runs, and backed up whole once it has stopped', async () => {
    const kv = await open[kind]();
    await fill(kv);
    expect(await command('a')).toMatchObject({ code: 1, err: expect.stringContaining('ERR_DATA_DIR_IN_USE') });
    expect(fs.readdirSync(root).sort()).toEqual(['a', 'tmp']);
    await kv.close();
    expect(await backUp()).toMatchObject({ keys: ['checkpointed', 'logged'], report: { omittedEntries: 0 } });
  });

  test('is backed up beyond its recorded commit index, without any part of an entry that throws', async () => {
    await stopped(kind);
    const last = await appendEntries(at('a'), [[put('whole')], [put('half'), throwing], [put('later')]]);
    expect(await backUp()).toMatchObject({
      keys: ['checkpointed', 'logged', 'whole'],
      report: { index: last - 2, omittedEntries: 2, applyError: expect.stringContaining('feature level') },
      err: expect.stringContaining(`2 log entries after index ${last - 2}, because entry ${last - 1} does not apply`),
    });
  });
});

test('two backups of a directory without a write in its log have the same time', async () => {
  await stopped('a store');
  await command('a');
  await restoreStore(fs.createReadStream(at('backup')), { dir: at('b') });
  const { out } = await command('b', '--json');
  expect(out).toContain('wallMs');
  expect((await command('b', '--json')).out).toBe(out);
});

test('one of several voters is backed up beyond its recorded commit index', async () => {
  const [a, b] = (await freePorts(2)) as [number, number];
  const cluster = { id: 'x', peers: { a: `ws://127.0.0.1:${a}`, b: `ws://127.0.0.1:${b}` } };
  const peers = await Promise.all(
    Object.entries({ a, b }).map(([name, port]) =>
      openPeer({ name, dataDir: at(name), listen: { port, host: '127.0.0.1' }, cluster }),
    ),
  );
  await peers[0]!.ready();
  await Promise.all(peers.map((peer) => peer.close()));
  await appendEntries(at('a'), [[put('committed')], [put('unknown')], [put('half'), throwing]], 1);
  const all = { keys: ['committed', 'unknown'], report: { omittedEntries: 1 } };
  expect(await backUp()).toMatchObject(all);

  const recovery = await run({}, ['recover', '--data-dir', at('a'), '--yes']);
  expect(recovery).toMatchObject({ code: 1, err: expect.stringContaining('backup --offline') });
  expect(await backUp()).toMatchObject(all);
});

test('a torn log tail is ignored and not repaired, even behind a link', async () => {
  await stopped('a solo peer');
  await appendEntries(at('a'), [[put('torn'.repeat(500))]]);
  fs.renameSync(at('a/wal'), at('wal'));
  fs.symlinkSync(at('wal'), at('a/wal'), 'junction');
  const [name, bytes] = [...filesBelow(at('wal'))].find(([, content]) => content.includes('torn'))!;
  fs.writeFileSync(at(`wal/${name}`), bytes.fill(0, Math.ceil(bytes.indexOf('torn') / 512) * 512));
  const before = hashes('wal');
  expect((await backUp()).keys).toEqual(['checkpointed', 'logged']);
  expect(hashes('wal')).toEqual(before);
});

test.each(releases)('a killed peer of %s is backed up with every acknowledged write', async (release) => {
  unpack(fixture(release, 'data.br'), root);
  const { entries, leases, content } = JSON.parse(fs.readFileSync(at('killed.json'), 'utf8'));
  expect((await backUp('killed')).state).toMatchObject({ entries, leases, content });
});

test('a store that is marked as damaged is refused, and an older backup is kept', async () => {
  await stopped('a solo peer');
  fs.writeFileSync(at('a/REBUILD'), '');
  fs.writeFileSync(at('backup'), 'older');
  expect(await command('a')).toMatchObject({ code: 1, err: expect.stringContaining('ERR_CORRUPT') });
  expect([fs.readFileSync(at('backup'), 'utf8'), fs.readdirSync(at('tmp'))]).toEqual(['older', []]);
});

test.each([
  [['--offline'], 2, '--data-dir is missing'],
  [['--offline', '--data-dir', 'DIR', '--consistency', 'serializable'], 2, 'cannot be combined with --consistency'],
  [['--offline', '--data-dir', 'DIR'], 1, 'is empty or does not exist'],
])('%j is refused, and leaves no file', async (args, code, text) => {
  const result = await run({}, ['backup', at('backup'), ...args.map((arg) => (arg === 'DIR' ? at('a') : arg))]);
  expect(result).toMatchObject({ code, err: expect.stringContaining(text) });
  expect(fs.readdirSync(root)).toEqual(['tmp']);
});
