import { createHash } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { PassThrough, Readable, Writable } from 'node:stream';
import { expect, it } from 'vitest';
import type { KvStore } from '../../src/local/local-store.js';
import { openStore } from '../../src/local/open-store.js';
import { restoreStore } from '../../src/local/restore-store.js';
import { readBackup } from '../../src/backup/read-backup.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();

class Collected extends Writable {
  readonly chunks: Uint8Array[] = [];

  override _write(chunk: Uint8Array, _encoding: string, done: () => void): void {
    this.chunks.push(Uint8Array.from(chunk));
    done();
  }

  get bytes(): Buffer {
    return Buffer.concat(this.chunks);
  }
}

async function backupOf(store: KvStore): Promise<Buffer> {
  const to = new Collected();
  const report = await store.backup(to);
  expect(report.bytes).toBe(to.bytes.length);
  expect(to.writableFinished).toBe(true);
  return to.bytes;
}

/** Yields the bytes in chunks that ignore block boundaries. */
function pieces(bytes: Uint8Array, size = 1000): Readable {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += size) parts.push(bytes.subarray(at, at + size));
  return Readable.from(parts);
}

const all = async (store: KvStore, revision?: number): Promise<readonly unknown[]> =>
  (await store.range({ all: true }, { revision })).entries;

/** A store with several blocks of keys. */
async function filled(): Promise<KvStore> {
  const store = await openStore({ dir: ':memory:' });
  for (let i = 0; i < 400; i++) await store.put(`k${i % 300}`, 'x'.repeat(i * 2));
  await store.delete('k7');
  return store;
}

it('a backup taken during writes contains the keys of exactly one revision', async () => {
  await using store = await filled();
  const to = new Collected();
  let running = true;
  const writer = (async () => {
    for (let i = 0; running; i++) await store.put(`k${i % 320}`, `new${i}`);
  })();
  const { revision } = await store.backup(to);
  const expected = await all(store, revision);
  running = false;
  await writer;
  const dir = fresh();
  const report = await restoreStore(pieces(to.bytes), { dir });
  expect(report).toMatchObject({ keys: expected.length, backup: { revision, source: 'store', clusterId: '' } });
  await using restored = await openStore({ dir });
  expect(await all(restored)).toEqual(expected);
});

it("a restored store's revisions start above the old ones, which it reports as compacted", async () => {
  await using store = await filled();
  const bytes = await backupOf(store);
  // A write to the old store that the backup does not contain.
  const { revision: last } = await store.put('after', 'lost');
  const dir = fresh();
  await restoreStore(pieces(bytes), { dir });
  await using restored = await openStore({ dir });
  expect((await restored.put('k1', 'again')).revision).toBeGreaterThan(last);
  for (const fromRevision of [2, last, last + 1]) {
    const watch = restored.watch({ all: true }, { fromRevision });
    await expect(watch.next()).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
  }
  await expect(restored.get('k1', { revision: last })).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
  // A compare-and-swap with a revision of the old store must not succeed by chance.
  expect(await restored.put('after', 'x', { ifRevision: last })).toMatchObject({ ok: false });
  const { revision } = await restored.put('w', '1');
  const batch = await restored.watch('w', { fromRevision: revision }).next();
  expect(batch.value).toMatchObject({ revision, events: [{ type: 'put' }] });
});

it('a restored store survives a restart, and can itself be backed up and restored', async () => {
  await using store = await filled();
  const dir = fresh();
  await restoreStore(pieces(await backupOf(store)), { dir });
  const once = await openStore({ dir });
  await once.put('more', '1');
  const expected = await all(once);
  const second = await backupOf(once);
  await once.close();
  await using twice = await openStore({ dir });
  expect(await all(twice)).toEqual(expected);
  const other = fresh();
  await restoreStore(pieces(second, 77), { dir: other, bumpRevisions: 5 });
  await using third = await openStore({ dir: other });
  expect(await all(third)).toEqual(expected);
});

it('the backup of an empty store restores to an empty, writable store', async () => {
  await using store = await openStore({ dir: ':memory:' });
  const dir = fresh();
  await restoreStore(pieces(await backupOf(store)), { dir, bumpRevisions: 0 });
  await using restored = await openStore({ dir });
  expect(await all(restored)).toEqual([]);
  expect((await restored.put('a', '1')).ok).toBe(true);
});

it('a restore keeps leases with their remaining time and their keys', async () => {
  await using store = await openStore({ dir: ':memory:' });
  const lease = await store.lease({ ttlMs: 60_000, keepAlive: false });
  await store.put('leased', '1', { lease });
  const bytes = await backupOf(store);
  const dir = fresh();
  await restoreStore(pieces(bytes), { dir });
  await using restored = await openStore({ dir });
  expect(await restored.get('leased')).toMatchObject({ value: '1', lease: lease.id });
  const [info] = await restored.leases();
  expect(info).toMatchObject({ id: lease.id, ttlMs: 60_000 });
  expect(info!.remainingMs).toBeGreaterThan(0);
  const other = await restored.lease({ ttlMs: 60_000 });
  expect(other.id).not.toBe(lease.id);
  await (await restored.attachLease(lease.id)).revoke();
  expect(await restored.get('leased')).toBeUndefined();
});

/** Where each block ends. */
function boundaries(bytes: Buffer): number[] {
  const ends = [0, 8, 12];
  for (let at = 12; at < bytes.length;) ends.push((at += 9 + bytes.readUInt32LE(at)));
  return ends;
}

/** Reads as a restore does, and keeps nothing. */
async function readable(bytes: Uint8Array, size?: number): Promise<void> {
  for await (const part of readBackup(pieces(bytes, size))) expect(part.kind).toBeTypeOf('string');
}

const refusal = { code: expect.stringMatching(/^ERR_(CORRUPT|STORAGE)$/) as string };

it('a backup is refused if it is truncated or extended, or a block is missing, repeated or moved', async () => {
  await using store = await filled();
  const bytes = await backupOf(store);
  await readable(bytes);
  const ends = boundaries(bytes);
  expect(ends.length).toBeGreaterThan(6);
  for (const end of ends) {
    for (const cut of [end - 1, end, end + 1]) {
      if (cut < 0 || cut >= bytes.length) continue;
      await expect(readable(bytes.subarray(0, cut), 4096)).rejects.toMatchObject(refusal);
    }
  }
  await expect(readable(Buffer.concat([bytes, Buffer.of(0)]))).rejects.toMatchObject(refusal);
  await expect(readable(Buffer.concat([bytes, bytes]))).rejects.toMatchObject(refusal);
  const block = (i: number): Buffer => bytes.subarray(ends[i], ends[i + 1]);
  for (let i = 2; i + 2 < ends.length; i++) {
    const before = bytes.subarray(0, ends[i]);
    const behind = bytes.subarray(ends[i + 1]);
    const next = bytes.subarray(ends[i + 2]);
    for (const changed of [
      [before, behind],
      [before, block(i), block(i), behind],
      [before, block(i + 1), block(i), next],
    ]) {
      await expect(readable(Buffer.concat(changed), 4096)).rejects.toMatchObject(refusal);
    }
  }
});

it('a backup may end with the exact trailer of an etcd snapshot, but with no other bytes', async () => {
  await using store = await openStore({ dir: ':memory:' });
  const withDigest = (...parts: Buffer[]): Buffer =>
    Buffer.concat([...parts, createHash('sha256').update(Buffer.concat(parts)).digest()]);
  let length = 0;
  for (const zeros of [0, 1, 511]) {
    let bytes = await backupOf(store);
    // The header's length varies, so the first value may not give this padding.
    while ((bytes.length + zeros) % 512 !== 0) {
      length += 512 - ((bytes.length + zeros) % 512);
      await store.put('k', 'x'.repeat(length));
      bytes = await backupOf(store);
    }
    const snapshot = withDigest(bytes, Buffer.alloc(zeros));
    for (const size of [1, 100, 4096]) await readable(snapshot, size);
    const wrong = [
      snapshot.subarray(0, -1),
      Buffer.concat([snapshot, Buffer.of(0)]),
      withDigest(snapshot),
      withDigest(bytes, Buffer.alloc(zeros + 512)),
      withDigest(bytes, Buffer.alloc(zeros || 1, 1)),
      Buffer.concat([bytes, Buffer.alloc(zeros + 32)]),
    ];
    for (const each of wrong) await expect(readable(each, 100)).rejects.toThrow('extra bytes');
  }
});

it('a backup with a flipped bit in any byte is refused', async () => {
  await using store = await openStore({ dir: ':memory:' });
  for (let i = 0; i < 40; i++) await store.put(`k${i}`, `value ${i}`);
  const bytes = await backupOf(store);
  // The backup is small, so every byte can be damaged in turn, which covers more than random samples.
  for (let at = 0; at < bytes.length; at++) {
    const changed = Buffer.from(bytes);
    changed[at] = changed[at]! ^ (1 << (at % 8));
    await expect(readable(changed, 1 << 16), `byte ${at}`).rejects.toMatchObject(refusal);
  }
});

it('restoring a truncated backup leaves no data, and the directory can be used again', async () => {
  await using store = await filled();
  const bytes = await backupOf(store);
  const ends = boundaries(bytes);
  for (const cut of [...ends.slice(0, -1), bytes.length - 1]) {
    const dir = fresh();
    await expect(restoreStore(pieces(bytes.subarray(0, cut)), { dir })).rejects.toMatchObject(refusal);
    expect(fs.existsSync(path.join(dir, 'IDENTITY'))).toBe(false);
    expect(fs.existsSync(path.join(dir, 'store'))).toBe(false);
  }
  const dir = fresh();
  await expect(restoreStore(pieces(bytes.subarray(0, -1)), { dir })).rejects.toMatchObject(refusal);
  await restoreStore(pieces(bytes), { dir });
  await using restored = await openStore({ dir });
  expect(await all(restored)).toEqual(await all(store));
});

it('a restore refuses a directory that is in use or has data', async () => {
  await using store = await filled();
  const bytes = await backupOf(store);
  const dir = fresh();
  const there = await openStore({ dir });
  await there.put('mine', '1');
  await expect(restoreStore(pieces(bytes), { dir })).rejects.toMatchObject({ code: 'ERR_DATA_DIR_IN_USE' });
  await there.close();
  const refused = { code: 'ERR_INVALID_ARGUMENT', argument: 'dir' };
  await expect(restoreStore(pieces(bytes), { dir })).rejects.toMatchObject(refused);
  await using again = await openStore({ dir });
  expect((await again.get('mine'))?.value).toBe('1');
});

it.each([
  ['bumpRevisions', { bumpRevisions: -1 }],
  ['bumpRevisions', { bumpRevisions: 2 ** 52 }],
  ['timeoutMs', { timeoutMs: -1 }],
  ['dir', { dir: '' }],
])('a restore refuses an invalid %s: %j', async (argument, options) => {
  await using store = await openStore({ dir: ':memory:' });
  const dir = fresh();
  const restoring = restoreStore(pieces(await backupOf(store)), { dir, ...options });
  await expect(restoring).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
  expect(fs.existsSync(path.join(dir, 'IDENTITY'))).toBe(false);
});

it('a backup waits for a slow stream without reading ahead', async () => {
  await using store = await filled();
  const to = new PassThrough({ highWaterMark: 1 });
  const backup = store.backup(to);
  await once(to, 'readable');
  for (let i = 0; i < 50; i++) await store.put(`later${i}`, 'v');
  // The stream has one chunk, and the next is not read until that one is consumed.
  expect(to.readableLength + to.writableLength).toBeLessThan(256 * 1024);
  const chunks: Uint8Array[] = [];
  to.on('data', (chunk: Uint8Array) => chunks.push(chunk));
  const { bytes } = await backup;
  expect(Buffer.concat(chunks).length).toBe(bytes);
  await readable(Buffer.concat(chunks));
});

it('a backup fails and destroys its stream on a stream error, an abort or a timeout', async () => {
  await using store = await filled();
  let writes = 0;
  const broken = new Writable({
    write: (_chunk, _encoding, done) => (++writes === 3 ? done(new Error('the disk of the backup is full')) : done()),
  });
  await expect(store.backup(broken)).rejects.toMatchObject({
    code: 'ERR_STORAGE',
    message: expect.stringContaining('the disk of the backup is full') as string,
  });
  const stuck = (): Writable => new Writable({ write: () => undefined });
  const abort = new AbortController();
  const aborted = stuck();
  const backup = store.backup(aborted, { signal: abort.signal });
  setTimeout(() => abort.abort(), 20);
  await expect(backup).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  const late = stuck();
  await expect(store.backup(late, { timeoutMs: 20 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  for (const stream of [broken, aborted, late]) expect(stream.destroyed).toBe(true);
  const closed = new Writable({ write: (_chunk, _encoding, done) => done() });
  closed.destroy();
  await expect(store.backup(closed)).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  await expect(store.backup({} as unknown as WritableStream)).rejects.toMatchObject({
    code: 'ERR_INVALID_ARGUMENT',
    argument: 'to',
  });
  // The failed backups leak nothing: the store closes at once, and another backup works.
  await readable(await backupOf(store));
});

it('backup and restore work with web streams', async () => {
  await using store = await filled();
  const { readable: from, writable: to } = new TransformStream<Uint8Array, Uint8Array>();
  const dir = fresh();
  const [report] = await Promise.all([store.backup(to), restoreStore(from, { dir })]);
  expect(report.bytes).toBeGreaterThan(0);
  await using restored = await openStore({ dir });
  expect(await all(restored)).toEqual(await all(store));
});

it('a backup fails and destroys its stream when the store closes', async () => {
  const store = await filled();
  const to = new PassThrough({ highWaterMark: 1 });
  const backup = store.backup(to);
  const ended = expect(backup).rejects.toMatchObject({ code: expect.stringMatching(/CLOSED|STORAGE/) as string });
  await once(to, 'readable');
  await store.close();
  to.resume();
  await ended;
  expect(to.destroyed).toBe(true);
});
