import fs from 'node:fs';
import { restoreStore } from '@coterie/mvcc';
import { filesBelow } from '@coterie/test-support/archive';
import { describe, expect, test } from 'vitest';
import { openStateMachine } from '../../src/state-machine.js';
import { Site } from './handles.js';

const gone = /was deleted or replaced/;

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

    test.each(['write', 'close'])('and replaced by a restore keeps both intact at the next %s', async (next) => {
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
    const { name, dataDir, listen } = site.options(0);
    const machine = { apply: () => 1, snapshot: () => '', restore: () => undefined };
    const cluster = { id: 'lost', peers: site.peers };
    const member = site.keep(await openStateMachine({ name, dataDir, listen: listen as never, cluster, ...machine }));
    await member.propose('first');
    fs.rmSync(dataDir, { recursive: true, maxRetries: 5 });
    await expect(member.propose('second')).rejects.toThrow(gone);
  });
});
