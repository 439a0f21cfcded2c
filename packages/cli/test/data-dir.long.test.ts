import fs from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { openPeer, openSharedPeer } from 'coterie';
import { solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { start, type Ended } from './command.js';

const run = (...args: string[]): Promise<Ended> => start({ COTERIE_URLS: 'ws://127.0.0.1:1' }, args).ended;

describe('--data-dir', () => {
  it('attaches to a solo shared peer, also for a backup', async () => {
    const dataDir = temporaryFolder();
    await using shared = await openSharedPeer({ ...solo, dataDir });
    const link = path.join(temporaryFolder(), 'l'.repeat(90));
    fs.symlinkSync(dataDir, link, 'junction');
    expect(await run('put', 'k', 'v', '--data-dir', link)).toMatchObject({ code: 0, err: '' });
    expect((await shared.get('k'))?.value).toBe('v');
    const backup = await run('backup', path.join(temporaryFolder(), 'backup'), '--data-dir', dataDir);
    expect([backup.code, backup.out]).toEqual([0, expect.stringContaining('1 key')]);
  });

  it('keeps watching across a takeover, and never hosts the peer', async () => {
    const dataDir = temporaryFolder();
    const first = await openSharedPeer({ ...solo, dataDir });
    await first.put('k', 'before');
    const watch = start({}, ['watch', 'k', '--initial', '--data-dir', dataDir]);
    try {
      await watch.saw('before');
      await first.close();
      await using second = await openSharedPeer({ ...solo, dataDir });
      expect(second.peer).toBeDefined();
      await second.put('k', 'after');
      await watch.saw('after');
    } finally {
      watch.child.kill();
      await watch.ended;
    }
  });

  it('explains a directory without a shared peer, and refuses other connection options', async () => {
    const dataDir = temporaryFolder();
    const plain = await openPeer({ ...solo, dataDir });
    const unshared = await run('get', 'k', '--data-dir', dataDir);
    expect([unshared.code, unshared.err]).toEqual([2, expect.stringContaining('--data-dir has no shared peer')]);
    await plain.close();
    await (await openSharedPeer({ ...solo, dataDir })).close();
    const stopped = await run('get', 'k', '--data-dir', dataDir);
    expect([stopped.code, stopped.err]).toEqual([4, expect.stringContaining('no process hosts the shared peer')]);
    expect(stopped.err).not.toContain('--urls');
    const named = await run('get', 'k', '--data-dir', dataDir, '--name', 'reader');
    expect([named.code, named.err]).toEqual([2, expect.stringContaining('cannot be combined with --name')]);
  });
});
