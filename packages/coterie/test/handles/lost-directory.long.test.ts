import fs from 'node:fs';
import { restoreStore } from '@coterie/mvcc';
import { filesBelow } from '@coterie/test-support/archive';
import { describe, expect, test, vi } from 'vitest';
import { openStateMachine } from '../../src/state-machine.js';
import { Site } from './handles.js';

const gone = /was deleted or replaced/;

// A step of the system clock makes a peer write its file ANCHOR.
const clock = vi.hoisted(() => ({ aheadMs: 0 }));
vi.mock(import('@coterie/system'), async (original) => {
  const system = await original();
  return { ...system, wallNow: () => system.wallNow() + clock.aheadMs };
});

/** A state machine that takes a snapshot after every second command. `put` returns the number of commands so far. */
async function openCounter(site: Site, dataDir: string) {
  const { name, listen } = site.options(0);
  let count = 0;
  const member = await openStateMachine({
    ...{ name, dataDir, listen: listen as never, cluster: { id: 'lost', peers: site.peers } },
    limits: { snapshotEntries: 2 },
    apply: () => ++count,
    snapshot: () => String(count),
    restore: (snapshot) => void (count = Number(snapshot.toString())),
  });
  return site.keep({ put: (command: string) => member.propose(command), close: () => member.close() });
}

// Windows does not move a directory that has open files.
describe.skipIf(process.platform === 'win32')('a directory that is lost while it is open', () => {
  describe.each(['store', 'peer', 'thread'] as const)('by a %s', (kind) => {
    test('stops it, even if it is idle', async () => {
      await using site = await Site.of(1);
      const handle = await site.open(kind, { logger: false });
      await handle.put('k', 'v');
      fs.rmSync(site.options(0).dataDir, { recursive: true, maxRetries: 5 });
      expect(await handle.closed).toMatchObject({ reason: 'failed', error: { code: 'ERR_STORAGE' } });
      await handle.close();
      expect(fs.readdirSync(site.dir)).toEqual([]);
    });

    test.each(['write', 'close'])('and replaced by a restore: the next %s damages neither directory', async (next) => {
      await using site = await Site.of(1);
      const [{ dataDir }, file, restored, moved] = [site.options(0), `${site.dir}/f`, `${site.dir}/r`, `${site.dir}/m`];
      const handle = await site.open(kind, { logger: false });
      await handle.backup(fs.createWriteStream(file));
      await restoreStore(fs.createReadStream(file), { dir: restored });
      // Enough for a close to write a checkpoint.
      for (let n = 0; n < 12; n++) await handle.put(`k${n}`, 'v'.repeat(400_000));
      const contents = (dir: string): string[] => [...filesBelow(dir)].map(([name, { length }]) => `${name} ${length}`);
      const before = contents(restored);
      fs.renameSync(dataDir, moved);
      fs.renameSync(restored, dataDir);
      if (next === 'write') await expect(handle.put('lost', 'v')).rejects.toThrow(gone);
      await handle.close();
      expect(contents(dataDir)).toEqual(before);
      const again = await site.open(kind, { logger: false, dataDir: moved });
      expect((await again.range({ prefix: 'k' }, { keysOnly: true })).entries).toHaveLength(12);
    });
  });

  test('by a state machine fails its next command', async () => {
    await using site = await Site.of(1);
    const { dataDir } = site.options(0);
    const member = await openCounter(site, dataDir);
    await member.put('first');
    fs.rmSync(dataDir, { recursive: true, maxRetries: 5 });
    await expect(member.put('second')).rejects.toThrow(gone);
  });

  test.each([1, 2, 3, 4])('by a state machine after %i commands keeps both directories intact', async (commands) => {
    await using site = await Site.of(1);
    const { dataDir } = site.options(0);
    const member = await openCounter(site, dataDir);
    for (let n = 0; n < commands; n++) await member.put('add');
    fs.renameSync(dataDir, `${site.dir}/moved`);
    fs.mkdirSync(dataDir);
    fs.copyFileSync(`${site.dir}/moved/HOLDER`, `${dataDir}/HOLDER`);
    await member.close();
    expect(fs.readdirSync(dataDir)).toEqual(['HOLDER']);
    expect(await (await openCounter(site, `${site.dir}/moved`)).put('add')).toBe(commands + 1);
  });

  test('by a shared peer: no ANCHOR file is written into the new directory', async () => {
    await using site = await Site.of(1);
    const { dataDir } = site.options(0);
    const { peer } = await site.open('shared host', { logger: false });
    await peer!.put('k', 'v');
    expect(fs.readdirSync(dataDir)).toContain('ANCHOR');
    fs.renameSync(dataDir, `${site.dir}/moved`);
    fs.mkdirSync(dataDir);
    clock.aheadMs = 60_000;
    await expect(peer!.put('lost', 'v').finally(() => (clock.aheadMs = 0))).rejects.toThrow(gone);
    expect(fs.readdirSync(dataDir)).not.toContain('ANCHOR');
  });
});

describe.each(['store', 'peer', 'thread', 'shared host', 'state machine'] as const)('a %s behind a link', (kind) => {
  test.skipIf(process.platform === 'win32')('resolves `..` in a symlink as the operating system does', async () => {
    await using site = await Site.of(1);
    for (const dir of ['releases/1', 'releases/state', 'state'])
      fs.mkdirSync(`${site.dir}/${dir}`, { recursive: true });
    fs.symlinkSync('releases/1', `${site.dir}/current`);
    fs.symlinkSync('current/../state', `${site.dir}/data`);
    const dataDir = `${site.dir}/data`;
    await (await (kind === 'state machine' ? openCounter(site, dataDir) : site.open(kind, { dataDir }))).close();
    expect(fs.readdirSync(`${site.dir}/state`)).toEqual([]);
  });

  test.each(['current', 'current/not/created/yet'])('keeps %s when the link is switched', async (given) => {
    await using site = await Site.of(1);
    const open = (dataDir: string) =>
      kind === 'state machine' ? openCounter(site, dataDir) : site.open(kind, { logger: false, dataDir });
    for (const release of ['old', 'new']) fs.mkdirSync(`${site.dir}/${release}`);
    fs.symlinkSync(`${site.dir}/old`, `${site.dir}/current`, 'junction');
    const handle = await open(`${site.dir}/${given}`);
    await handle.put('before', 'v');
    fs.unlinkSync(`${site.dir}/current`);
    await handle.put('between', 'v');
    fs.symlinkSync(`${site.dir}/new`, `${site.dir}/current`, 'junction');
    await handle.put('after', 'v');
    await handle.close();
    expect(fs.readdirSync(`${site.dir}/new`)).toEqual([]);
    const again = await open(`${site.dir}/${given.replace('current', 'old')}`);
    if ('range' in again) expect((await again.range({ gte: 'a' })).entries).toHaveLength(3);
    else expect(await again.put('fourth')).toBe(4);
  });
});
