import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { diskPorts, type DataDirPorts } from '@coterie/mvcc/parts';
import type { SnapshotMeta } from '@coterie/raft';
import { SystemClock } from '@coterie/system';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { beforeAll, expect, test, vi } from 'vitest';
import { PortStorage } from '../../src/data-dir/port-storage.js';
import { Rebuild } from '../../src/integrity/rebuild.js';
import { inspectDataDir } from '../../src/index.js';
import { GrowingCluster } from '../membership/growing-cluster.js';
import { until } from './small-cluster.js';

const root = fileURLToPath(new URL('../../../..', import.meta.url));
const fresh = temporaryPaths();
const keys = ['a/1', 'a/2', 'b/1', 'b/2', 'c/1'];
const valueOf = (key: string): string => `<${key}>`.repeat(2000);

/** The directory of `c` when it has found that `b/1` is damaged, and the snapshot that then repairs it. */
let damaged: string;
/** The same directory without the damage, as of a member that differs from the majority. Its store always opens. */
let differing: string;
let snapshot: { readonly meta: SnapshotMeta; readonly chunks: Uint8Array[] };

const filesIn = (folder: string): string[] =>
  fs
    .readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((name) => path.join(folder, name))
    .filter((file) => fs.statSync(file).isFile());

function copyOf(dir: string): string {
  const copy = fresh();
  fs.cpSync(dir, copy, { recursive: true });
  return copy;
}

beforeAll(async () => {
  const names = ['a', 'b', 'c'];
  await using cluster = new GrowingCluster({ cluster: { id: 'shop' }, limits: { checkpointBytes: 4096 } });
  const [a, , first] = await cluster.found(names);
  for (const key of keys) await first!.put(key, valueOf(key));
  // These make sure that a checkpoint has the keys.
  for (let at = 0; at < 20; at++) await first!.put('later', valueOf('later'));
  await first!.close();
  // The second start moves the keys from LevelDB's log to its tables.
  await (await cluster.start('c', ['a'])).close();
  differing = copyOf(cluster.dir('c'));
  new PortStorage(diskPorts(differing, undefined)).condemnStore({ reason: 'a test', checkpoint: 0, differs: true });
  for (const file of filesIn(path.join(cluster.dir('c'), 'store')).filter((name) => name.endsWith('.ldb'))) {
    const bytes = fs.readFileSync(file);
    const at = bytes.indexOf('<b/1><b/1>');
    if (at >= 0) fs.writeFileSync(file, bytes.fill(0, at, at + 10));
  }
  // The snapshot then ends after the log of `c`, and replaces it.
  for (let at = 0; at < 20; at++) await a!.put('missed', valueOf('missed'));
  damaged = copyOf(cluster.dir('c'));
  new PortStorage(diskPorts(damaged, undefined)).condemnStore({ reason: 'a test', checkpoint: 0, differs: false });

  const { receive } = Rebuild.prototype as { receive: Rebuild['receive'] };
  const spy = vi.spyOn(Rebuild.prototype, 'receive').mockImplementation(async function (this: Rebuild, meta) {
    const sink = await receive.call(this, meta);
    snapshot = { meta, chunks: [] };
    const write = (chunk: Uint8Array): Promise<void> => {
      snapshot.chunks.push(Uint8Array.from(chunk));
      return sink.write(chunk);
    };
    return { offset: sink.offset, write, commit: () => sink.commit(), abort: () => sink.abort() };
  });
  fs.copyFileSync(path.join(damaged, 'REBUILD'), path.join(cluster.dir('c'), 'REBUILD'));
  await cluster.start('c', ['a']);
  await until('the end of the rebuild', () => !fs.existsSync(path.join(cluster.dir('c'), 'REBUILD')));
  spy.mockRestore();
}, 120_000);

/** Runs a rebuild. Its sender is lost after the first chunk, unless the transfer is `whole`. */
async function rebuild(ports: DataDirPorts, transfer: 'whole' | 'broken'): Promise<void> {
  const storage = new PortStorage(ports);
  const send = async (): Promise<void> => {
    const sink = await rebuilding.receive(snapshot.meta);
    for (const chunk of snapshot.chunks.slice(0, transfer === 'whole' ? undefined : 1)) await sink.write(chunk);
    if (transfer === 'whole') return sink.commit();
    await sink.abort();
    throw new Error('the sender is lost');
  };
  const rebuilding: Rebuild = new Rebuild({
    ...{ storage, identity: storage.inspect(), directory: { others: [] }, clock: new SystemClock() },
    ...{ electionTimeoutMs: 600_000, search: () => undefined },
    asked: () => void send().catch((error: unknown) => rebuilding.close(error as Error)),
  } as never);
  await rebuilding.run();
}

/** A disk on which every step fails from this one on, as if the process had crashed before it. */
function crashingAt(dir: string, step: number): DataDirPorts {
  const ports = diskPorts(dir, undefined);
  let steps = 0;
  const counted =
    <Args extends unknown[], Result>(act: (...args: Args) => Result) =>
    (...args: Args): Result => {
      if (++steps >= step) throw new Error('crashed');
      return act(...args);
    };
  const { files, ordered } = ports;
  const destroy = async (at: string): Promise<void> => {
    // A removal is not atomic.
    if (steps + 1 === step) fs.rmSync(path.join(at, 'CURRENT'), { force: true });
    await counted(() => ordered.destroy(at))();
  };
  const changing = {
    rename: counted(files.rename.bind(files)),
    unlink: counted(files.unlink.bind(files)),
    syncDirectory: counted(files.syncDirectory.bind(files)),
  };
  const renameDirectory = counted(ports.renameDirectory!);
  return { ...ports, files: { ...files, ...changing }, ordered: { ...ordered, destroy }, renameDirectory };
}

/** Whether this store has a state from which the directory's log continues. */
async function opens(dir: string, store: string): Promise<boolean> {
  if (!fs.existsSync(path.join(dir, store))) return false;
  const dataDir = copyOf(dir);
  for (const name of ['store', 'REBUILD']) fs.rmSync(path.join(dataDir, name), { recursive: true, force: true });
  fs.cpSync(path.join(dir, store), path.join(dataDir, 'store'), { recursive: true });
  const report = await inspectDataDir({ dataDir }).catch(() => undefined);
  fs.rmSync(dataDir, { recursive: true });
  return report !== undefined && report.checkpointIndex > 0;
}

const leftovers = (dir: string): string[] => fs.readdirSync(dir).filter((name) => /^(store\.|REBUILD)/.test(name));
const breakTransfer = (dir: string): Promise<void> =>
  expect(rebuild(diskPorts(dir, undefined), 'broken')).rejects.toThrow('the sender is lost');

test('a store is kept through a crash at each step and a broken transfer', { timeout: 300_000 }, async () => {
  const kept = new Set<string>();
  for (let step = 1; ; step++) {
    const dir = copyOf(differing);
    const crashed = await rebuild(crashingAt(dir, step), 'whole').then(
      () => false,
      () => true,
    );
    if (!crashed) break;
    kept.add(`${await opens(dir, 'store.damaged')} ${await opens(dir, 'store')}`);
    expect(kept, `step ${step}`).not.toContain('false false');
    if (leftovers(dir).includes('REBUILD')) {
      await breakTransfer(dir);
      expect(await opens(dir, 'store.damaged'), `step ${step}`).toBe(true);
      await rebuild(diskPorts(dir, undefined), 'whole');
    }
    expect([leftovers(dir), await opens(dir, 'store')], `step ${step}`).toEqual([[], true]);
    fs.rmSync(dir, { recursive: true });
  }
  expect([...kept].sort()).toEqual(['false true', 'true false']);
});

test('a second damage keeps the first store during its rebuild, and the rebuilt one after it', async () => {
  const dir = copyOf(differing);
  const damage = (): void => fs.writeFileSync(path.join(dir, 'store', 'CURRENT'), 'garbage');
  await breakTransfer(dir);
  damage();
  await breakTransfer(dir);
  expect(await opens(dir, 'store.damaged')).toBe(true);

  await rebuild(diskPorts(dir, undefined), 'whole');
  new PortStorage(diskPorts(dir, undefined)).condemnStore({ reason: 'a test', checkpoint: 0, differs: true });
  await breakTransfer(dir);
  expect(await opens(dir, 'store.damaged')).toBe(true);
  await new PortStorage(diskPorts(dir, undefined)).erase();
  expect(leftovers(dir)).toEqual([]);
});

test.skipIf(process.platform === 'win32').for(['before', 'during'])(
  "the manual's steps read the intact keys of a member that stopped %s the transfer",
  { timeout: 120_000 },
  async (when) => {
    const page = fs.readFileSync(path.join(root, 'docs/operations/integrity.md'), 'utf8');
    const section = page.slice(page.indexOf('## Read a damaged store'));
    const [commands, rewrite, program] = [...section.matchAll(/```\w+\n(.*?)```/gs)].map((match) => match[1]!);
    const cwd = fresh();
    fs.cpSync(damaged, path.join(cwd, 'data/shop'), { recursive: true });
    if (when === 'during') await breakTransfer(path.join(cwd, 'data/shop'));
    fs.symlinkSync(path.join(root, 'node_modules'), path.join(cwd, 'node_modules'));
    fs.writeFileSync(path.join(cwd, 'rescue.mjs'), program!);
    fs.writeFileSync(path.join(cwd, 'rewrite.mjs'), rewrite!);
    const run = promisify(execFile);
    await run('sh', ['-ec', commands!], { cwd });
    await run(process.execPath, ['rewrite.mjs'], { cwd });
    const read = async (prefix: string): Promise<unknown[]> => {
      const { stdout } = await run(process.execPath, ['rescue.mjs', prefix], { cwd });
      return stdout.match(/.+/g)!.map((line) => JSON.parse(line) as unknown);
    };
    await expect(read('b/')).rejects.toThrow('ERR_CORRUPT');
    const intact = [...(await read('a/')), ...(await read('b/2')), ...(await read('c/'))];
    expect(intact).toEqual(keys.filter((key) => key !== 'b/1').map((key) => ({ key, value: valueOf(key) })));
  },
);
