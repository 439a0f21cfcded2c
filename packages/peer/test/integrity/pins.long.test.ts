import fs from 'node:fs';
import path from 'node:path';
import { restoreStore } from '@coterie/mvcc';
import { MemoryNetwork } from '@coterie/raft';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openPeer, type Peer } from '../../src/index.js';
import { restoreBackup } from '../../src/offline/restore-backup.js';

const fresh = temporaryPaths();
const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, { timeout: 60_000 });
const value = 'v'.repeat(1_000_000);
/** More than two write buffers, so that a rebuild or a restore creates tables, and pins them. */
const keys = Array.from({ length: 30 }, (_, number) => `key-${number}`);

const filesIn = (dir: string, pattern: RegExp): string[] =>
  fs
    .readdirSync(dir, { recursive: true, encoding: 'utf8' })
    .filter((name) => pattern.test(path.basename(name)))
    .map((name) => path.join(dir, name));
const pins = (dir: string): string[] => filesIn(dir, /^pinned-\d+$/);
const tables = (dir: string): string[] => filesIn(dir, /^\d+\.ldb$/);

test('a rebuild removes the pin of a damaged table, and leaves none of its own', { timeout: 180_000 }, async () => {
  const root = fresh();
  const network = new MemoryNetwork();
  const peers = { a: 'memory://a', b: 'memory://b', c: 'memory://c' };
  const open = async (name: string): Promise<Peer> => {
    const peer = await openPeer({
      ...{ name, advertise: `memory://${name}`, dataDir: path.join(root, name), transport: network.transport() },
      ...{ cluster: { id: 'shop', peers }, logger: false, requestTimeoutMs: 60_000 },
      limits: { checkpointBytes: 1_000_000 },
    });
    onTestFinished(() => peer.close());
    return peer;
  };
  const [, , first] = await Promise.all([open('a'), open('b'), open('c')]);
  await first.ready({ timeoutMs: 60_000 });
  for (const key of keys) await first.put(key, value);
  await first.close();

  // This is what the compaction of a damaged table leaves.
  const dir = path.join(root, 'c');
  const table = tables(dir)[0]!;
  const damaged = path.join(path.dirname(table), 'pinned-999999');
  fs.writeFileSync(damaged, fs.readFileSync(table).fill(0, 1000, 1010));

  const member = await open('c');
  expect(member.status().state).toBe('rebuilding');
  await eventually(async () => expect((await member.get(keys.at(-1)!))?.value === value).toBe(true));
  await eventually(() => {
    expect(pins(dir)).not.toEqual([]);
    expect(pins(dir).filter((pin) => fs.statSync(pin).nlink === 1)).toEqual([]);
  });
  await member.close();
  expect(pins(dir)).toEqual([]);
});

test('a restore leaves no pin', { timeout: 180_000 }, async () => {
  const [file, store, member] = [fresh(), fresh(), fresh()];
  await using source = await openPeer({ name: 'a', dataDir: fresh(), cluster: { id: 'old', solo: true } });
  for (const key of keys) await source.put(key, value);
  await source.backup(fs.createWriteStream(file));

  await restoreStore(fs.createReadStream(file), { dir: store });
  await restoreBackup(fs.createReadStream(file), { dataDir: member, name: 'a', cluster: { id: 'new', solo: true } });
  for (const dir of [store, member]) {
    expect(tables(dir)).not.toEqual([]);
    expect(pins(dir)).toEqual([]);
  }
});
